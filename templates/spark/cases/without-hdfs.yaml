about: a single master needs neither ZooKeeper nor HDFS
host: h1
inventory: |
  cluster: small
  hosts: { h1: { address: 10.0.0.1, memory: 4G } }
  services:
    spark: { masters: 1, workers: 1 }
