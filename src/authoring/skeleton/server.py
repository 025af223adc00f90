"""A sample web server: server.py ADDRESS PORT. Replace it with your own program."""

import json
import signal
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

settings = dict()


def read_settings(*_):
    settings.update(json.loads(Path(__file__).with_name("settings.json").read_text("utf-8")))


class Greeter(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{settings['greeting']} from {settings['host']}\n".encode())


signal.signal(signal.SIGHUP, read_settings)
read_settings()
<% if has_data %>
with Path(settings["data"], "starts.log").open("a") as log:
    log.write("started\n")
<% endif %>
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Greeter).serve_forever()
