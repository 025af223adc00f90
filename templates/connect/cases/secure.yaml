about: with security, a worker on a host without a broker logs in to Kafka 4, and has only the port with TLS
host: pi3
inventory: |
  cluster: bikes
  security: on
  hosts: { pi1: pi1.local, pi2: pi2.local, pi3: pi3.local }
  services:
    kafka: { version: 4.4.0, brokers: [pi1, pi2], controllers: [pi1] }
    connect: { workers: [pi2, pi3], config: { offset.flush.interval.ms: 1000 } }
expect:
  worker.properties: ["bootstrap.servers=pi1.local:9094,pi2.local:9094", "consumer.security.protocol=SASL_SSL", "rest.advertised.port=8483"]
