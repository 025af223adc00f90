"""Writes numbered messages with acks=all and reads them in a group: client.py SETTINGS_FILE STATE_FILE.

It connects anew whenever SETTINGS_FILE changes, and ends when that is empty. STATE_FILE always has its counters.
"""

import json
import os
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, Producer

settings_file, state_file = map(Path, sys.argv[1:])
acknowledged, read, refused = set(), set(), []
sent, connections, longest_pause, last_acknowledgement = 0, 0, 0, None


def count_delivery(error, message):
    global longest_pause, last_acknowledgement
    if error:
        refused.append(str(error))
        return
    acknowledged.add(message.value())
    now = time.monotonic()
    longest_pause = max(longest_pause, now - (last_acknowledgement or now))
    last_acknowledgement = now


def read_messages(consumer):
    read.update(message.value() for message in consumer.consume(1000, 0.05) if not message.error())


def write_state():
    state = {
        "connections": connections,
        "acknowledged": len(acknowledged),
        "unread": len(acknowledged - read),
        "refused": refused[:5],
        "longest_pause_ms": round(longest_pause * 1000),
    }
    state_file.with_suffix(".new").write_text(json.dumps(state))
    os.replace(state_file.with_suffix(".new"), state_file)


while text := settings_file.read_text():
    names = {}
    exec(text, names)
    producer = Producer({**names["settings"], "acks": "all", "enable.idempotence": True, "message.timeout.ms": 60000})
    consumer = Consumer({**names["settings"], "group.id": "shop-readers", "auto.offset.reset": "earliest"})
    consumer.subscribe(["shop-orders"])
    connections += 1
    last_acknowledgement = None
    while settings_file.read_text() == text:
        for _ in range(5):
            sent += 1
            producer.produce("shop-orders", str(sent), str(sent), on_delivery=count_delivery)
        producer.poll(0)
        read_messages(consumer)
        write_state()
    producer.flush()
    deadline = time.monotonic() + 90
    while acknowledged - read and time.monotonic() < deadline:
        read_messages(consumer)
    consumer.close()
    del producer
    write_state()
