services:
  zookeeper: { <<: *each, servers: 3, heap: 64M, jvm: *quick }
  kafka: { <<: *each, brokers: 3, heap: 256M, jvm: *quick }
  connect: { <<: *each, workers: [pi1, pi3], jvm: *quick }
  postgresql: { <<: *each, servers: [pi1, pi2] }
  influxdb: { <<: *each, servers: [pi1, pi2] }
  telegraf:
    <<: *each
    database: seen
    topics:
      events: { numbers: [n] }
      readings: { tags: [sensor], numbers: [n], time: at }
      mixed: { tags: [id], numbers: [pm2.5, inside.temp, outside.temp], texts: [state], time: at }
  haproxy: { <<: *each }
  keepalived: { <<: *each, address: 10.77.0.100/24 }
  airflow: { <<: *each, apis: [pi1, pi3], schedulers: [pi1, pi2], dags: ./dags }
  jupyter: { <<: *each, servers: [pi1] }
  dashboard: { <<: *each }
apps:
  web: { from: ./web, run: python3 server.py, port: 8000, health: /up, route: { port: 80, path: / }, on: [pi1, pi2], env: *env }
topics: { events: { partitions: 3 }, readings: { partitions: 3 }, mixed: {}, rows: { partitions: 3 } }
connectors:
  store: { class: PostgresSink, config: { topics: rows, table: rows, column.n: integer } }
