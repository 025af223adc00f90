<?xml version="1.0" encoding="UTF-8"?>
<!--
  Compiles and tests the Java in the services' folders `programs`. A deploy does not use this build: hosts compile the
  sources themselves, against the jars that they run. tests/catalog/programs.rs runs it for the newest and the oldest versions.
-->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>sdtd</groupId>
  <artifactId>programs</artifactId>
  <version>1</version>
  <packaging>pom</packaging>

  <modules>
    <module>_lib</module>
    <module>cassandra</module>
    <module>connect</module>
    <module>flink</module>
    <module>hbase</module>
    <module>hdfs</module>
    <module>kafka</module>
    <module>spark</module>
    <module>zookeeper</module>
  </modules>

  <!-- tests/catalog/programs.rs compares all versions with the lock files. -->
  <properties>
    <flink.version>2.3.0</flink.version>
    <hbase.version>2.6.4</hbase.version>
    <hdfs.version>3.4.3</hdfs.version>
    <kafka.version>4.4.0</kafka.version>
    <spark.version>4.3.0</spark.version>
    <zookeeper.version>3.9.6</zookeeper.version>

    <maven.compiler.release>11</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- Outside of templates/, all of which becomes part of the binary. -->
    <output>${project.basedir}/../../target/maven/newest</output>
  </properties>

  <profiles>
    <profile>
      <id>oldest</id>
      <properties>
        <flink.version>2.2.1</flink.version>
        <hbase.version>2.5.10</hbase.version>
        <hdfs.version>3.3.6</hdfs.version>
        <kafka.version>3.9.1</kafka.version>
        <spark.version>3.5.10</spark.version>
        <zookeeper.version>3.6.2</zookeeper.version>
        <output>${project.basedir}/../../target/maven/oldest</output>
      </properties>
    </profile>
  </profiles>

  <dependencies>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>6.1.3</version>
      <scope>test</scope>
    </dependency>
  </dependencies>

  <build>
    <sourceDirectory>programs</sourceDirectory>
    <testSourceDirectory>tests</testSourceDirectory>
    <directory>${output}/${project.artifactId}</directory>
    <pluginManagement>
      <plugins>
        <plugin>
          <artifactId>maven-compiler-plugin</artifactId>
          <version>3.16.0</version>
          <configuration>
            <failOnWarning>true</failOnWarning>
            <showWarnings>true</showWarnings>
            <compilerArgs>
              <!-- Left out: faults in the services' jars, and exceptions that are never serialized. -->
              <arg>-Xlint:all,-classfile,-path,-serial</arg>
              <arg>-proc:none</arg>
            </compilerArgs>
          </configuration>
        </plugin>
        <plugin>
          <artifactId>maven-resources-plugin</artifactId>
          <version>3.5.0</version>
        </plugin>
        <plugin>
          <artifactId>maven-surefire-plugin</artifactId>
          <version>3.6.1</version>
        </plugin>
      </plugins>
    </pluginManagement>
  </build>
</project>
