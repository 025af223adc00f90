#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Starts this InfluxDB server, creates its databases, and tells the load balancer whether it has caught up.

control.py run ADDRESS:PORT  becomes InfluxDB; a child process answers at this port for as long as InfluxDB runs
control.py create-databases  creates the missing databases, and sets their retention

The port has two paths, which answer 200 for yes and 503 for no:

/started  InfluxDB answers, and has its databases.
/current  It also has a point as new as the newest one that another server had some seconds ago. Only the measurements
          that Telegraf writes count. If no other server answers, this one is the best there is, so it is current.

/version has the version of InfluxDB, which itself tells it only after a login.
"""

from __future__ import annotations

import http.client
import http.server
import json
import os
import socketserver
import sys
import threading
import time
import urllib.parse
from typing import Any, NoReturn

Settings = dict[str, Any]

FOLDER = os.path.dirname(os.path.abspath(__file__))
STARTING, BEHIND, CURRENT = "does not answer", "is behind another server", "is current"
# Seconds that a server has to get a point that another one has. One that gets no clients is compared more often.
ALLOWED_DELAY = {STARTING: 1, BEHIND: 2, CURRENT: 5}


class QueryError(Exception):
    """A server did not answer, or refused a statement."""


def read_settings() -> Settings:
    """Returns the content of control.json, which can change while the server runs."""
    with open(os.path.join(FOLDER, "control.json"), encoding="utf-8") as file:
        return json.load(file)


def query(address: str, statement: str, database: str = "", timeout: float = 10) -> list[list[Any]]:
    """Runs a statement on a server. Returns the rows of all series, with times in nanoseconds."""
    parameters = {"q": statement, "db": database, "epoch": "ns", "u": "admin", "p": read_settings()["password"]}
    connection = http.client.HTTPConnection(address, timeout=timeout)
    try:
        connection.request("POST", "/query?" + urllib.parse.urlencode(parameters))
        answer = json.load(connection.getresponse())
    except (OSError, ValueError, http.client.HTTPException) as error:
        raise QueryError(f"{address} does not answer: {error}") from error
    finally:
        connection.close()
    result = answer.get("results", [answer])[0]
    if "error" in result:
        raise QueryError(f"{address} refused `{statement.partition(' WITH PASSWORD')[0]}`: {result['error']}")
    return [row for series in result.get("series", []) for row in series.get("values", [])]


def quote_name(name: str) -> str:
    """Returns the name of a database or measurement as InfluxQL writes it."""
    return '"' + name.replace("\\", "\\\\").replace('"', '\\"') + '"'


def create_admin(settings: Settings) -> None:
    """Creates the user `admin`. It exists without security too, so that no client is refused when logins begin."""
    password = settings["password"].replace("\\", "\\\\").replace("'", "\\'")
    try:
        query(settings["address"], f"CREATE USER admin WITH PASSWORD '{password}' WITH ALL PRIVILEGES")
    except QueryError as error:
        # Somebody has created it with another password, while there were no logins.
        if "already exists" in str(error):
            query(settings["address"], "DROP USER admin")
        raise


def create_databases(settings: Settings) -> None:
    """Creates the missing databases, and sets the retention of all."""
    days = settings["retention_days"]
    # InfluxDB deletes whole shards, so they must be short compared with the retention.
    policy = f"DURATION {days}d SHARD DURATION 1d" if days > 0 else "DURATION INF SHARD DURATION 7d"
    for name in map(quote_name, settings["databases"]):
        query(settings["address"], f"CREATE DATABASE {name}")
        query(settings["address"], f"ALTER RETENTION POLICY autogen ON {name} {policy}")


def newest_time(settings: Settings, address: str, condition: str, timeout: float) -> int:
    """Returns the time of a server's newest point from Telegraf that meets a condition; 0 if there is no such point."""
    measurements = ", ".join(map(quote_name, settings["compared_measurements"]))
    statement = f"SELECT * FROM {measurements} WHERE {condition} ORDER BY time DESC LIMIT 1"
    return max((row[0] for row in query(address, statement, settings["compared_database"], timeout)), default=0)


def newest_time_of_peers(settings: Settings) -> int:
    """Returns the time of the newest point of the last day on the other servers that answer; 0 if they have no such point."""
    newest = 0
    for peer in settings["peers"] if settings["compared_measurements"] else []:
        try:
            newest = max(newest, newest_time(settings, peer, "time > now() - 1d AND time <= now()", timeout=3))
        except QueryError:
            continue
    return newest


def next_state(settings: Settings, state: str) -> str:
    """Compares this server with the others, which takes some seconds. Returns its new state."""
    target = newest_time_of_peers(settings)
    time.sleep(ALLOWED_DELAY[state])
    try:
        if state == STARTING:
            create_admin(settings)
            create_databases(settings)
        query(settings["address"], "SHOW DATABASES")
        if target and not newest_time(settings, settings["address"], f"time >= {target}", timeout=10):
            return BEHIND
    except QueryError as error:
        print(error, flush=True)
        return STARTING
    return CURRENT


class StateServer(socketserver.ThreadingTCPServer):
    """The port at which the load balancer and sdtd ask for the state."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64
    state = STARTING

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores connections that the load balancer resets after a check."""


class StateHandler(http.server.BaseHTTPRequestHandler):
    """Answers `/started`, `/current` and `/version`."""

    server: StateServer
    timeout = 5

    def do_GET(self) -> None:
        state = self.server.state
        holds = state == CURRENT if self.path == "/current" else state != STARTING
        text = f"the server {state}"
        if holds and self.path == "/version":
            text = json.dumps(query(read_settings()["address"], "SHOW DIAGNOSTICS FOR 'build'"))
        self.send_response(200 if holds else 503)
        self.end_headers()
        self.wfile.write(f"{text}\n".encode())

    def log_message(self, *arguments: object) -> None:
        """Keeps the checks out of the log."""


def watch_server(listener: StateServer) -> NoReturn:
    """Keeps the state of the listener up to date, forever."""
    while True:
        state = next_state(read_settings(), listener.state)
        if state != listener.state:
            print("this server " + state, flush=True)
        listener.state = state


def run_server(state_address: str) -> NoReturn:
    """Becomes InfluxDB, in the same process, so that signals reach it. A child process answers for its state."""
    host, port = state_address.rsplit(":", 1)
    listener = StateServer((host, int(port)), StateHandler)
    # InfluxDB inherits one end of the pipe. However it ends, the child reads the end of the file, and ends too.
    read_end, write_end = os.pipe()
    if os.fork():
        os.set_inheritable(write_end, True)
        os.execv("/usr/bin/influxd", ["influxd", "-config", os.path.join(FOLDER, "influxdb.conf")])
    os.close(write_end)
    threading.Thread(target=listener.serve_forever, daemon=True).start()
    threading.Thread(target=watch_server, args=[listener], daemon=True).start()
    os.read(read_end, 1)
    os._exit(0)


def main() -> None:
    if len(sys.argv) == 3 and sys.argv[1] == "run":
        run_server(sys.argv[2])
    elif sys.argv[1:] == ["create-databases"]:
        try:
            create_databases(read_settings())
        except QueryError as error:
            sys.exit(f"the databases could not be created: {error}")
    else:
        sys.exit("usage: control.py run ADDRESS:PORT | create-databases")


if __name__ == "__main__":
    main()
