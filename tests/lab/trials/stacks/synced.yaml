services:
  zookeeper: { servers: 3, jvm: *quick }
  kafka: { brokers: 3, jvm: *quick }
  cassandra:
    servers: 3
    keyspaces: { trial: {} }
    jvm: [-XX:TieredStopAtLevel=1, -Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
