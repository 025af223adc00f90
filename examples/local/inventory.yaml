# Five hosts on this machine: no SSH, no root. Each has a loopback address and a folder of its own.
# Three are used at first; `sdtd scale --brokers 5` uses the other two.
cluster: local
drills: allowed # `sdtd drill` may break this cluster on purpose
hosts:
  n1: { connection: local, memory: 1G }
  n2: { connection: local, memory: 1G }
  n3: { connection: local, memory: 1G }
  n4: { connection: local, memory: 1G }
  n5: { connection: local, memory: 1G }
services:
  zookeeper: { servers: [n1, n2, n3] }
  kafka: { brokers: [n1, n2, n3] }
topics:
  clicks: { partitions: 6 }
