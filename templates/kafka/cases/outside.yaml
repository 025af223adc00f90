about: two brokers on one host that clients on another network reach through a router
host: pi2
memory: { pi1: 4096, pi2: 4096 }
inventory: |
  cluster: home
  hosts:
    pi1: { address: pi1.local, outside: "home.example.org:20001" }
    pi2: { address: pi2.local, outside: "home.example.org:20003" }
  services:
    zookeeper: { servers: 1 }
    kafka: { brokers: 3, per_host: 2 }
