SET 'execution.checkpointing.interval' = '2s';
CREATE TABLE numbers (n STRING) WITH (
  'connector' = 'kafka', 'topic' = 'numbers', 'format' = 'raw', 'scan.startup.mode' = 'earliest-offset',
  'properties.bootstrap.servers' = '${kafka.bootstrap}'
);
-- A semicolon; or a quote ' in a comment ends nothing.
CREATE TABLE copies (line STRING COMMENT 'nor one; in a -- string') WITH (
  'connector' = 'kafka', 'topic' = 'copies', 'format' = 'raw',
  'properties.bootstrap.servers' = '${kafka.bootstrap}',
  'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = '${job.name}',
  'properties.transaction.timeout.ms' = '900000'
);
INSERT INTO copies SELECT n || ',v1' FROM numbers
