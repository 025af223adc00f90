<?xml version="1.0"?>
<!-- Written by sdtd: what tools log goes to the terminal. -->
<configuration>
  <appender name="STDERR" class="ch.qos.logback.core.ConsoleAppender">
    <target>System.err</target>
    <encoder><pattern>%-5level %msg%n</pattern></encoder>
  </appender>
  <!-- The driver logs an error for each type with a vector, and throws what matters. -->
  <logger name="com.datastax" level="OFF"/>
  <!-- It warns if a file is deleted just after it was closed. -->
  <logger name="org.apache.cassandra.utils.NativeLibrary" level="ERROR"/>
  <root level="WARN"><appender-ref ref="STDERR"/></root>
</configuration>
