about: one worker beside a combined Kafka 3, with both built-in connectors and a secret
host: pi1
inventory: |
  cluster: bikes
  hosts: { pi1: { address: pi1.local, memory: 2G } }
  services:
    kafka: { mode: kraft, combined: true, brokers: 1 }
    postgresql: { servers: 1 }
    connect: { workers: 1 }
  topics: { stations: {} }
  connectors:
    poll: { class: HttpSource, config: { url: "https://example.org/stations", header.X-Token: a-secret-token, topic: stations } }
    store: { class: PostgresSink, config: { topics: stations, table: stations } }
expect:
  worker.properties: ["bootstrap.servers=pi1.local:9092", "scheduled.rebalance.max.delay.ms=0"]
