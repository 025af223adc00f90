"""An API with a path for each way to fail."""

import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        status, body = 200, b'{"results": [{"id": 1, "exact": 12345678901234567890.10}, {"id": 2}]}'
        if self.path.startswith("/html"):
            body = f"<html>no page {self.path}</html>".encode()
        elif self.path == "/large":
            body = b'[{"large": "' + b"x" * 1500000 + b'"}, {"behind": "the large one"}]'
        elif self.path == "/slow":
            time.sleep(30)
        elif self.path == "/locked" and self.headers["Authorization"] != "Bearer the-right-key":
            status = 401
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """A key must not come into a log this way."""


ThreadingHTTPServer((os.environ["BIND"], int(os.environ["PORT"])), Handler).serve_forever()
