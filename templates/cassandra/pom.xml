<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>sdtd</groupId>
    <artifactId>programs</artifactId>
    <version>1</version>
  </parent>
  <artifactId>cassandra</artifactId>

  <dependencies>
    <dependency>
      <groupId>sdtd</groupId>
      <artifactId>shared</artifactId>
      <version>1</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>5.0.9</version>
    </dependency>
  </dependencies>
</project>
