"""Writes its argument to the README's topic with kafka-python, and prints all messages of that topic."""

import sys

from kafka import KafkaConsumer, KafkaProducer

BROKERS = ["pi1.local:9092", "pi2.local:9092"]

producer = KafkaProducer(bootstrap_servers=BROKERS, max_block_ms=10_000)
producer.send("velib-stations", sys.argv[1].encode()).get(30)
producer.close()
for message in KafkaConsumer("velib-stations", bootstrap_servers=BROKERS, auto_offset_reset="earliest", consumer_timeout_ms=4000):
    print(message.value.decode())
