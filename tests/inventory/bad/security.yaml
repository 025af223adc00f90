cluster: shop
hosts: { a: 10.0.0.1 }
security: on
certificate_life: 5s
secrets: { file: a.yaml, command: cat b.yaml }
services:
  zookeeper: { version: 3.6.2, servers: 1 }
  kafka: { brokers: 1, config: { ssl.keystore.type: JKS } }
users:
  shop: { read: orders, write: ["a*b"], group: [shop] }
  other: { logins: [shop] }
