CREATE TABLE orders (line STRING) WITH (
  'connector' = 'kafka', 'topic' = 'shop-orders', 'format' = 'raw', 'scan.startup.mode' = 'earliest-offset',
  'properties.bootstrap.servers' = '${kafka.secure}',
  'properties.security.protocol' = 'SASL_SSL',
  'properties.ssl.truststore.type' = 'PEM',
  'properties.ssl.truststore.certificates' = '${cluster.ca}',
  'properties.sasl.mechanism' = 'SCRAM-SHA-512',
  'properties.sasl.jaas.config' = 'org.apache.flink.kafka.shaded.org.apache.kafka.common.security.scram.ScramLoginModule
    required username="shop" password="PASSWORD";'
);
CREATE TABLE copies WITH ('topic' = 'shop-copies') LIKE orders;
INSERT INTO copies SELECT line FROM orders
