# Five Raspberry Pis on a shelf: three ZooKeeper servers, five Kafka brokers.
cluster: velib
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 1G }
  pi2: pi2.local
  pi3: pi3.local
  pi4: pi4.local
  pi5: pi5.local
services:
  java: { version: 17 }
  zookeeper: { version: 3.8.7, servers: 3 }
  kafka:
    version: 3.9.2
    brokers: 5
    config: { num.partitions: 3 }
    hosts: { pi5: { config: { num.io.threads: 8 } } }
topics:
  velib-stations: { partitions: 10, replication: 3, config: { retention.ms: 604800000 } }
