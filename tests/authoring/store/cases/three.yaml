about: a replica with a cache of its own, behind the load balancer
host: b
inventory: |
  cluster: test
  hosts: { a: a.local, b: b.local, c: c.local }
  services:
    store: { replicas: 2, cache: 100M, hosts: { b: { cache: 50M } } }
    haproxy: {}
expect:
  store.conf:
    - follow a.local primary
    - cache 50
  store-replica.service: ['ExecReload=/bin/sh -c "kill -s HUP $$MAINPID"']
  fronts.cfg:
    - tcp-check send-binary 726f6c650a
    - tcp-check expect rstring '^(primary)'
    - server a a.local:7400 check port 7401
