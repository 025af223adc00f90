# From an API to a topic, a table and a live chart, on one host with 2 GB.
cluster: bikes
ssh: { user: pi }
hosts:
  pi1: { address: pi1.local, memory: 2G }
services:
  kafka: { mode: kraft, combined: true, brokers: 1 }
  connect: { workers: 1 }
  postgresql: { servers: 1 }
  dashboard: { messages: true }
apps:
  bike-api: { from: ./stand-in, run: python3 api.py, port: 8100 }
topics:
  stations: {}
connectors:
  poll:
    class: HttpSource
    config: { url: "http://pi1.local:8100/stations", interval: 1s, key: number, topic: stations }
  store:
    class: PostgresSink
    config: { topics: stations, table: stations, column.name: text, column.available_bikes: integer }
charts:
  Bikes at each station: { topic: stations, value: available_bikes, by: name, window: 5m }
