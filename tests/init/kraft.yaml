# Written by `sdtd init`; change it as you like. sdtd's docs/inventory.md describes all keys, and
# `sdtd schema` prints a schema for editors. `sdtd plan --offline` checks this file.
cluster: local

# Local hosts on this machine: each has its own folder and loopback address.
# memory: how much of this machine's memory each may use.
hosts:
  n1: { connection: local, memory: 1G }
  n2: { connection: local, memory: 1G }
  n3: { connection: local, memory: 1G }

# The number of instances, which sdtd places; or a list of hosts, such as [a, b, c]. Packages that they
# need are added automatically. Upstream settings go below `config: { key: value }`.
services:
  kafka: { version: 3.9.1, mode: kraft, controllers: 3, brokers: 3 }

# Each deploy creates these topics and keeps them as written here.
# topics:
#   events: { partitions: 6 }
