"""Writes numbers to the topic `numbers` until the file `enough` exists, and prints each that is acknowledged."""

import itertools
import os
import time

from confluent_kafka import Producer


def report(error, message):
    if not error:
        print(message.value().decode(), flush=True)


producer = Producer({"bootstrap.servers": "localhost:9092", "enable.idempotence": True})
for number in itertools.count():
    if os.path.exists("enough"):
        break
    producer.produce("numbers", str(number), partition=number % 3, on_delivery=report)
    producer.poll(0)
    time.sleep(0.02)
assert producer.flush(120) == 0
