about: a single JobManager needs neither ZooKeeper nor HDFS, and resumes its jobs itself
host: h1
inventory: |
  cluster: small
  hosts: { h1: { address: 10.0.0.1, memory: 4G } }
  services:
    flink: { jobmanagers: 1, taskmanagers: 1 }
