import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.google.protobuf.*;
import io.apicurio.registry.utils.protobuf.schema.FileDescriptorUtils;
import org.apache.avro.Schema;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;

/**
 * Reads and writes frames with Java's Avro and Protobuf. The arguments are the registry's URL and any number of
 * `read HEX`, `avro ID JSON` and `protobuf ID TEXT`. Each prints one line. Protobuf writes the schema's last message.
 */
void main(String[] args) throws Exception {
  for (int at = 1; at < args.length; ) {
    String command = args[at++];
    if (command.equals("read")) IO.println(read(args[0], HexFormat.of().parseHex(args[at++])));
    else IO.println(write(args[0], command, Integer.parseInt(args[at++]), args[at++]));
  }
}

String read(String url, byte[] frame) throws Exception {
  JsonNode found = schemaOf(url, ByteBuffer.wrap(frame).getInt(1));
  String text = found.get("schema").asText();
  if (!found.path("schemaType").asText().equals("PROTOBUF")) {
    var decoder = DecoderFactory.get().binaryDecoder(frame, 5, frame.length - 5, null);
    return new GenericDatumReader<>(new Schema.Parser().parse(text)).read(null, decoder).toString();
  }
  var input = CodedInputStream.newInstance(frame, 5, frame.length - 5);
  var type = fileOf(text).getMessageTypes().get(input.readSInt32() == 0 ? 0 : input.readSInt32());
  return TextFormat.shortDebugString(DynamicMessage.parseFrom(type, input));
}

String write(String url, String format, int id, String value) throws Exception {
  String text = schemaOf(url, id).get("schema").asText();
  var bytes = new ByteArrayOutputStream();
  bytes.write(ByteBuffer.allocate(5).put((byte) 0).putInt(id).array());
  if (format.equals("avro")) {
    Schema schema = new Schema.Parser().parse(text);
    Object datum = new GenericDatumReader<>(schema).read(null, DecoderFactory.get().jsonDecoder(schema, value));
    var encoder = EncoderFactory.get().blockingBinaryEncoder(bytes, null);
    new GenericDatumWriter<>(schema).write(datum, encoder);
    encoder.flush();
  } else {
    var types = fileOf(text).getMessageTypes();
    var builder = DynamicMessage.newBuilder(types.get(types.size() - 1));
    TextFormat.merge(value, builder);
    bytes.write(types.size() == 1 ? new byte[] {0} : new byte[] {2, (byte) (2 * (types.size() - 1))});
    builder.build().writeTo(bytes);
  }
  return HexFormat.of().formatHex(bytes.toByteArray());
}

JsonNode schemaOf(String url, int id) throws Exception {
  var connection = URI.create(url + "/schemas/ids/" + id).toURL().openConnection();
  connection.setRequestProperty("accept", "application/json");
  return new ObjectMapper().readTree(connection.getInputStream());
}

Descriptors.FileDescriptor fileOf(String text) throws Exception {
  return FileDescriptorUtils.protoFileToFileDescriptor(text, "schema.proto", Optional.of("shop"));
}
