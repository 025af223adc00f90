"""Writes the state of all bike stations to Kafka, once a second."""

import json
import os
import time
import urllib.request

from kafka import KafkaProducer

url = os.environ["VELIB_URL"]
# A message counts as written once all replicas in sync have it. `linger_ms` collects messages into batches.
producer = KafkaProducer(bootstrap_servers=os.environ["BROKERS"], acks="all", linger_ms=100)

while True:
    with urllib.request.urlopen(url) as response:
        stations = json.load(response)

    sent = []
    for station in stations:
        # The key keeps a station in one partition, so that a single consumer sees all its changes.
        key = f"{station['contract_name']}/{station['number']}"
        sent.append(producer.send("velib-stations", json.dumps(station).encode(), key=key.encode()))

    producer.flush()
    errors = [message.exception for message in sent if message.failed()]
    if errors:
        print(f"Kafka did not take {len(errors)} station records: {errors[0]!r}", flush=True)
    print(f"Produced {len(sent) - len(errors)} station records", flush=True)
    time.sleep(1)
