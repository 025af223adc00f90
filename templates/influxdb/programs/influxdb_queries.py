# Written by sdtd; it is overwritten by the next deploy.
"""Passes queries on to this server, and refuses all that would change it.

The servers do not replicate each other, so a write through a shared address would be acknowledged and reach only one. And Grafana
lets its viewers send any query. InfluxDB itself has read-only users only with logins, and runs a `DROP` also in a GET request.
"""

from __future__ import annotations

import contextlib
import http.client
import http.server
import json
import re
import shutil
import urllib.parse

PATHS = ("/ping", "/query", "/write")
MAX_BODY_BYTES = 1 << 20
FORM = "application/x-www-form-urlencoded"
REQUEST_HEADERS = ("Accept", "Accept-Encoding", "Authorization")
# The response is streamed until the connection closes.
DROPPED_HEADERS = ("connection", "transfer-encoding", "date", "server")
REFUSAL = "this address only takes SELECT, SHOW and EXPLAIN, without INTO. Send a change to each server's own port, or write points to Kafka"

# A text in quotes. One with a slash or a backslash is not skipped, nor is anything after a slash or a comment: without InfluxQL's
# grammar it is not known where a regular expression ends, and so which quotes are a pair.
QUOTED_OR_REST = re.compile(r"""('[^'\\/\n]*'|"[^"\\/\n]*")|(?:['"/]|--).*""", re.DOTALL)
READ_STATEMENT = re.compile(r"\s*($|(select|show|explain)\b)", re.IGNORECASE)
# InfluxQL needs no space between a number and a keyword.
INTO = re.compile(r"(?<![a-z_])into\b", re.IGNORECASE)


def is_read_only(query: str) -> bool:
    """Whether InfluxQL statements surely change nothing."""
    bare = QUOTED_OR_REST.sub(lambda match: " " if match[1] else match[0], query)
    return not INTO.search(bare) and all(READ_STATEMENT.match(statement) for statement in bare.split(";"))


def forward(request: http.server.BaseHTTPRequestHandler, address: str) -> None:
    """Answers a request for one of PATHS with the response of the server at `address`, or with a refusal."""
    url = urllib.parse.urlsplit(request.path)
    length = request.headers.get("Content-Length", "0")
    if not length.isdecimal() or int(length) > MAX_BODY_BYTES:
        return refuse(request, 413, REFUSAL)
    body = request.rfile.read(int(length)).decode(errors="replace")
    form = body if request.headers.get_content_type() == FORM else ""
    parameters = urllib.parse.parse_qsl(f"{form}&{url.query}")
    if url.path == "/write" or not all(is_read_only(value) for name, value in parameters if name == "q"):
        return refuse(request, 403, REFUSAL)

    # The server gets the parameters as they were checked, and no other body.
    headers = {name: request.headers[name] for name in REQUEST_HEADERS if name in request.headers}
    with contextlib.closing(http.client.HTTPConnection(address)) as connection:
        try:
            connection.request("GET", f"{url.path}?{urllib.parse.urlencode(parameters)}", headers=headers)
            response = connection.getresponse()
        except (OSError, http.client.HTTPException):
            # Without a response, the load balancer asks another server.
            return None
        request.send_response(response.status)
        for name, value in response.getheaders():
            if name.lower() not in DROPPED_HEADERS:
                request.send_header(name, value)
        request.end_headers()
        shutil.copyfileobj(response, request.wfile)


def refuse(request: http.server.BaseHTTPRequestHandler, status: int, cause: str) -> None:
    """Responds with an error in InfluxDB's form, which clients show."""
    request.send_response(status)
    request.send_header("Content-Type", "application/json")
    request.end_headers()
    request.wfile.write(json.dumps({"error": cause}).encode())
