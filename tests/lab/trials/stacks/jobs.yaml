services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  kafka: { <<: *each, mode: kraft, combined: true, brokers: 3, heap: 256M, jvm: *quick }
  hdfs: { namenodes: [pi2, pi3], journalnodes: 3, datanodes: 3, heap: 128M, jvm: *quick }
  flink: { <<: *each, jobmanagers: [pi1, pi3], taskmanagers: [pi1, pi2], jvm: *quick }
  spark: { <<: *each, masters: [pi1, pi3], workers: [pi1, pi2], history_servers: 0, python: true, heap: 1536M, jvm: *quick }
topics: { to-flink: {}, from-flink: {}, to-spark: {}, from-spark: {} }
jobs:
  flink-copy: { engine: flink, file: copy.sql }
  spark-copy: { engine: spark, file: copy.py, args: ["${kafka.bootstrap}"] }
