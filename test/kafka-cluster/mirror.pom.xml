<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>mmmq</groupId>
    <artifactId>test-servers</artifactId>
    <version>1</version>
    <relativePath>parent.pom.xml</relativePath>
  </parent>
  <artifactId>mirror-maker</artifactId>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-mirror</artifactId>
      <version>${kafka.version}</version>
    </dependency>
  </dependencies>
</project>
