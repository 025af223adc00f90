"""Sends a report to Kafka whenever a bike station changes: made-up stations, or those of JCDecaux if there is a key."""

import json
import math
import os
import signal
import sys
import time
import urllib.request

from confluent_kafka import Producer

MADE_UP_STATIONS = {"amiens": 12, "lyon": 60, "marseille": 35, "nancy": 15, "nantes": 30, "toulouse": 45}


def make_up_stations():
    """Returns stations that fill and empty in waves. They depend only on the time, so another producer can take over."""
    now = time.time()
    stations = []
    for city, count in MADE_UP_STATIONS.items():
        for number in range(1, count + 1):
            stands = 10 + number * 7 % 21
            share = 0.45 + 0.3 * math.sin(now / 200 + count) + 0.35 * math.sin(now / 90 + number)
            bikes = round(stands * min(1, max(0, share)))
            stations.append(
                {"contract_name": city, "number": number, "bike_stands": stands, "available_bikes": bikes, "last_update": int(now * 1000)}
            )
    return stations


def fetch_stations(key):
    """Returns the real stations; none if the API does not answer."""
    try:
        with urllib.request.urlopen(f"https://api.jcdecaux.com/vls/v1/stations?apiKey={key}", timeout=30) as response:
            return json.load(response)
    except OSError as error:
        print(f"JCDecaux does not answer: {error}", flush=True)
        return []


def main():
    key = os.environ.get("JCDECAUX_KEY")
    # Without a time limit for messages, the producer tries until Kafka has them. `linger.ms` collects them into batches.
    producer = Producer({"bootstrap.servers": os.environ["KAFKA"], "enable.idempotence": True, "message.timeout.ms": 0, "linger.ms": 250})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    sent = {}
    while True:
        for station in fetch_stations(key) if key else make_up_stations():
            name = f"{station['contract_name']}/{station['number']}"
            state = station["available_bikes"], station["bike_stands"]
            if sent.get(name) != state:
                producer.produce("velib-stations", json.dumps(station), key=name)
                sent[name] = state
        producer.flush(30)
        time.sleep(60 if key else 2)


if __name__ == "__main__":
    main()
