"""Sends invented tweets to the topic `tweets`. The fashion of each tag rises and falls over some minutes."""

import argparse
import json
import math
import os
import random
import time
import uuid
from datetime import datetime, timezone

from confluent_kafka import Producer

TAGS = ["grenoble", "bigdata", "raspberrypi", "football", "exams", "snow", "rust", "coffee"]
SENTENCES = ["Everybody talks about", "I can't get enough of", "Who else is tired of", "Today was all about"]


def invent_tweet():
    weights = [1.1 + math.sin(time.time() / (40 + 15 * place) + place) for place in range(len(TAGS))]
    tags = set(random.choices(TAGS, weights, k=random.randint(1, 3)))
    return {
        "id": str(uuid.uuid4()),
        "created_at": datetime.now(timezone.utc).isoformat(timespec="seconds"),
        "text": " ".join([random.choice(SENTENCES), *("#" + tag for tag in tags)]),
    }


def report_loss(error, message):
    if error:
        print(f"a tweet is lost: {error}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rate", type=float, default=5, help="tweets per second")
    rate = parser.parse_args().rate

    # With idempotence, a tweet that is sent again after a broker's death is stored only once.
    # Each batch costs the brokers a sync, so tweets wait a second for each other.
    producer = Producer({"bootstrap.servers": os.environ["KAFKA"], "enable.idempotence": True, "linger.ms": 1000})
    while True:
        tweet = invent_tweet()
        producer.produce("tweets", json.dumps(tweet), key=tweet["id"], on_delivery=report_loss)
        producer.poll(0)
        time.sleep(1 / rate)


if __name__ == "__main__":
    main()
