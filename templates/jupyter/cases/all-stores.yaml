about: notebooks beside every service that they can reach
host: h3
memory: { h1: 8192, h2: 8192, h3: 4096 }
inventory: |
  cluster: notes
  hosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }
  services:
    zookeeper: { servers: [h1] }
    kafka: { brokers: [h1] }
    postgresql: { servers: [h1, h2] }
    cassandra: { servers: [h2] }
    hdfs: { namenodes: [h1], datanodes: [h2] }
    spark: { masters: [h1], workers: [h2], history_servers: 0 }
    jupyter: { servers: [h3] }
