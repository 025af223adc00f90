<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>sdtd</groupId>
    <artifactId>programs</artifactId>
    <version>1</version>
  </parent>
  <artifactId>hbase</artifactId>

  <dependencies>
    <dependency>
      <groupId>sdtd</groupId>
      <artifactId>shared</artifactId>
      <version>1</version>
      <exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.hbase</groupId>
      <artifactId>hbase-server</artifactId>
      <version>${hbase.version}-hadoop3</version>
    </dependency>
  </dependencies>
</project>
