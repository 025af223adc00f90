"""Stands in for JCDecaux's API of bike stations, which needs a key and the internet. Its stations fill and empty in waves."""

import json
import math
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

STATIONS = ["Gare", "Mairie", "Campus", "Marché", "Stade"]


def make_up_station(number, name, now):
    stands = 20 + number * 7 % 21
    share = 0.5 + 0.3 * math.sin(now / (11 + 3 * number) + number) + 0.2 * math.sin(now / 70 + 2 * number)
    bikes = round(stands * share)
    return {
        "contract_name": "nancy",
        "number": number,
        "name": name,
        "bike_stands": stands,
        "available_bikes": bikes,
        "available_bike_stands": stands - bikes,
        "last_update": int(now * 1000),
    }


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps([make_up_station(number, name, time.time()) for number, name in enumerate(STATIONS, 1)]).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """A line for each second would wear out an SD card."""


ThreadingHTTPServer((os.environ["BIND"], int(os.environ["PORT"])), Handler).serve_forever()
