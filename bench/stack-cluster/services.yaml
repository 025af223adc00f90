services:
  zookeeper: { servers: 3 }
  kafka: { brokers: 3, heap: 256M }
  hdfs: { namenodes: [pi1], datanodes: 3, heap: 192M }
  flink: { jobmanagers: [pi2], taskmanagers: [pi2], heap: 384M }
  spark: { masters: [pi3], workers: [pi3], history_servers: 0, python: true, heap: 1536M }
  postgresql: { servers: [pi1] }
  connect: { workers: [pi1] }
topics: { tweets: { partitions: 3 }, places: { partitions: 3 } }
connectors:
  store: { class: PostgresSink, config: { topics: tweets, table: tweets } }
jobs:
  places: { engine: flink, file: places.sql }
  archive: { engine: spark, file: archive.py, args: ["${kafka.bootstrap}"] }
