"""Sends weather to Kafka: `collect.py live` until it is stopped, `collect.py history --days N` once."""

import argparse
import json
import logging
import os
import signal
import sys
import time
from datetime import date, datetime, timedelta, timezone

from confluent_kafka import Producer

from sources import CITIES, MadeUpWeather, VisualCrossing

log = logging.getLogger("collect")


class Sender:
    """Writes observations to a topic, and counts those that Kafka did not acknowledge."""

    def __init__(self, topic):
        self.topic = topic
        self.failures = 0
        # An idempotent producer waits for all replicas in sync, and its retries write nothing twice.
        # The short timeout makes it leave a broker whose host has died.
        # `linger.ms` collects observations into batches, each of which costs the brokers one sync.
        settings = {"enable.idempotence": True, "socket.timeout.ms": 10000, "linger.ms": 100}
        self._producer = Producer({"bootstrap.servers": os.environ["KAFKA"], **settings})

    def send(self, observation):
        self._producer.produce(self.topic, json.dumps(observation), key=observation["city"], on_delivery=self._count_failure)
        self._producer.poll(0)

    def flush(self, seconds):
        """Waits for the acknowledgements, and returns whether Kafka has everything that was sent."""
        return self._producer.flush(seconds) == 0 and self.failures == 0

    def _count_failure(self, error, message):
        if error:
            self.failures += 1
            log.error("Kafka did not take an observation of %s: %s", message.key().decode(), error)


def collect_live(source):
    """Sends the current weather of each city at every full interval."""
    sender = Sender("weather_data_v2")
    log.info("sending %s for %d cities every %d s", type(source).__name__, len(CITIES), source.interval_s)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        while True:
            moment = datetime.fromtimestamp(time.time() // source.interval_s * source.interval_s, timezone.utc)
            for city in CITIES:
                try:
                    sender.send(source.fetch_current(city, moment))
                except OSError as error:
                    log.warning("the source has no weather for %s, which is left out this time: %s", city, error)
            time.sleep(max(0, moment.timestamp() + source.interval_s - time.time()))
    finally:
        sender.flush(10)


def collect_history(source, days):
    """Sends one observation for each city and each of the last days."""
    sender = Sender("weather_history")
    today = date.today()
    for city in CITIES:
        for observation in source.fetch_days(city, today - timedelta(days), today - timedelta(1)):
            sender.send(observation)
    if not sender.flush(60):
        sys.exit("Kafka did not acknowledge the whole history: check `sdtd status`, then deploy again")
    log.info("sent %d days of %d cities", days, len(CITIES))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("mode", choices=["live", "history"])
    parser.add_argument("--days", type=int, default=365)
    args = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    key = os.environ.get("VISUAL_CROSSING_KEY")
    source = VisualCrossing(key) if key else MadeUpWeather()
    if args.mode == "live":
        collect_live(source)
    else:
        collect_history(source, args.days)


if __name__ == "__main__":
    main()
