services:
  zookeeper: { servers: 3, heap: 64M, jvm: *quick }
  hdfs: { <<: *each, namenodes: [pi1, pi2], journalnodes: 3, datanodes: [pi1, pi2, pi3], heap: 128M, jvm: *quick }
  hbase: { <<: *each, masters: [pi1, pi3], regionservers: [pi1, pi2], heap: 256M, jvm: *quick }
  hbase-gateway: { <<: *each, thrift: 0, rest: [pi1, pi3], jvm: *quick }
  haproxy: {}
  cassandra:
    <<: *each
    servers: [pi1, pi2, pi3]
    heap: 256M
    keyspaces: { trial: {} }
    jvm: [-XX:TieredStopAtLevel=1, -Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
