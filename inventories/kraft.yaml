# No ZooKeeper: three controllers of Kafka's own keep the metadata, five brokers the data.
cluster: velib
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 2G }
  pi2: { address: pi2.local, memory: 2G }
  pi3: { address: pi3.local, memory: 2G }
  pi4: { address: pi4.local, memory: 2G }
  pi5: { address: pi5.local, memory: 2G }
services:
  kafka: { version: 4.4.0, controllers: 3, brokers: 5 }
topics:
  velib-stations: { partitions: 10, replication: 3 }
