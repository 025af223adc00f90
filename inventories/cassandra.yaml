# Three Cassandra servers: each has all rows, and any board may be switched off. docs/services/cassandra.md says how to use them.
cluster: weather
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 2G }
  pi2: { address: pi2.local, memory: 2G }
  pi3: { address: pi3.local, memory: 2G }
services:
  cassandra: { servers: 3 }
