# The smallest cluster that survives the loss of a board: three, each broker and controller in one process.
cluster: small
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 1G }
  pi2: { address: pi2.local, memory: 1G }
  pi3: { address: pi3.local, memory: 1G }
services:
  kafka: { version: 4.4.0, combined: true, brokers: 3 }
topics:
  velib-stations: { partitions: 6, replication: 3 }
