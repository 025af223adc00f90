cluster: shop
hosts: { a: 10.0.0.1 }
services: { kafka: { mode: kraft, brokers: 1, combined: true } }
users:
  shop: { read: [orders] }
