"""Prints a line whenever the number of free stands of a bike station changes."""

import json
import os

from kafka import KafkaConsumer

consumer = KafkaConsumer(
    "velib-stations",
    bootstrap_servers=os.environ["BROKERS"],
    group_id="velib-monitor-stations",
    auto_offset_reset="earliest",
)

free_stands = {}
for message in consumer:
    station = json.loads(message.value)
    key = (station["contract_name"], station["number"])
    now = station["available_bike_stands"]

    difference = now - free_stands.get(key, now)
    free_stands[key] = now
    if difference:
        print(f"{difference:+} {station['address']} ({station['contract_name']})", flush=True)
