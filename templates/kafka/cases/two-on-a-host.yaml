about: two brokers on one host, each with a port and a folder of its own
host: pi2
memory: { pi1: 4096, pi2: 4096 }
inventory: |
  cluster: twins
  hosts: { pi1: pi1.local, pi2: pi2.local }
  services:
    zookeeper: { servers: 1 }
    kafka: { brokers: 3, per_host: 2, data: /mnt/usb/kafka }
