about: brokers of Kafka 3 that are the controllers too
host: pi1
inventory: |
  cluster: velib
  hosts: { pi1: pi1.local, pi2: pi2.local, pi3: pi3.local }
  services:
    kafka: { mode: kraft, combined: true }
