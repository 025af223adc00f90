"""Writes the state of all bike stations to Kafka, once a second."""

import json
import os
import time
import urllib.request

from kafka import KafkaProducer

url = os.environ["VELIB_URL"]
producer = KafkaProducer(bootstrap_servers=os.environ["BROKERS"])

while True:
    with urllib.request.urlopen(url) as response:
        stations = json.load(response)

    for station in stations:
        # The key keeps a station in one partition, so that a single consumer sees all its changes.
        key = f"{station['contract_name']}/{station['number']}"
        producer.send("velib-stations", json.dumps(station).encode(), key=key.encode())

    producer.flush()
    print(f"Produced {len(stations)} station records", flush=True)
    time.sleep(1)
