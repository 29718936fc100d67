import module java.base;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * RecordReader PROPERTIES TOPIC ISOLATION prints every current record of the topic, one per line. The tab-separated
 * fields are partition, offset, timestamp, key, value, and then the name and value of each header. Bytes are printed as
 * hex, and null as a hyphen.
 */
public final class RecordReader {
  private static final HexFormat HEX = HexFormat.of();

  public static void main(String[] args) throws Exception {
    Properties properties = new Properties();
    try (FileInputStream file = new FileInputStream(args[0])) {
      properties.load(file);
    }
    properties.put("enable.auto.commit", "false");
    properties.put("isolation.level", args[2]);
    // Closing waits for the last fetch, which finds no records.
    properties.put("fetch.max.wait.ms", "10");
    properties.put("enable.metrics.push", "false");
    PrintStream out = new PrintStream(new FileOutputStream(FileDescriptor.out), false, "UTF-8");
    StringBuilder lines = new StringBuilder();
    try (KafkaConsumer<byte[], byte[]> consumer =
        new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      List<TopicPartition> partitions =
          consumer.partitionsFor(args[1]).stream()
              .map(info -> new TopicPartition(info.topic(), info.partition()))
              .toList();
      consumer.assign(partitions);
      consumer.seekToBeginning(partitions);
      Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
      while (!ends.entrySet().stream().allMatch(end -> consumer.position(end.getKey()) >= end.getValue())) {
        for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofSeconds(1))) {
          TopicPartition partition = new TopicPartition(record.topic(), record.partition());
          if (record.offset() < ends.get(partition)) append(lines, record);
        }
        out.append(lines);
        lines.setLength(0);
      }
    }
    out.flush();
  }

  private static void append(StringBuilder lines, ConsumerRecord<byte[], byte[]> record) {
    lines.append(record.partition()).append('\t').append(record.offset()).append('\t').append(record.timestamp());
    lines.append('\t').append(hex(record.key())).append('\t').append(hex(record.value()));
    for (Header header : record.headers()) {
      lines.append('\t').append(hex(header.key().getBytes(StandardCharsets.UTF_8)));
      lines.append('\t').append(hex(header.value()));
    }
    lines.append('\n');
  }

  private static String hex(byte[] bytes) {
    return bytes == null ? "-" : HEX.formatHex(bytes);
  }
}
