#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Starts this InfluxDB server, creates its databases, and tells sdtd and the load balancer whether it has all points.

control.py run ADDRESS:PORT  becomes InfluxDB; a child process answers at this port for as long as InfluxDB runs
control.py create-databases  creates the missing databases, and sets their retention

These paths answer 200 for yes, and else 503 with the reason. Only the measurements that Telegraf writes are compared.

/started    InfluxDB answers and has its databases. A new or rebuilt server has copied the points of another one.
/current    It also has a point as new as the newest one that another server had some seconds ago. If no other server answers,
            this one is the best there is.
/complete   It is current, has no damaged file, and has in each series at least as many values as each other server.
/source     It is complete, and its Telegraf runs. A rebuilt server's own Telegraf does not read again what it has committed.
/preferred  It is complete, or it is current and no other server is complete. The load balancer asks this.
/accepting  It has not dropped points lately.

/version has the version of InfluxDB, which itself tells it only after a login. /query and /ping lead to InfluxDB, for reading only.
"""

from __future__ import annotations

import contextlib
import http.client
import http.server
import json
import os
import socketserver
import subprocess
import sys
import threading
import time
import urllib.parse
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

import influxdb_queries
from influxdb_files import find_closed_shards, find_damaged_files, prepare_start

Settings = dict[str, Any]

FOLDER = os.path.dirname(os.path.abspath(__file__))
INFLUXD = ["/usr/bin/influxd", "-config", os.path.join(FOLDER, "influxdb.conf")]
STARTING, COPYING, BEHIND, CURRENT = "does not answer", "has yet to copy the points of a complete server", "is behind another server", "is current"
# Seconds that a server has to get a point that another one has. One that gets no clients is compared more often.
ALLOWED_DELAY = {STARTING: 1, COPYING: 1, BEHIND: 2, CURRENT: 5}
# Each divides the longer ones, so that a new shard never overlaps an old one: InfluxDB 1.6 drops points in such a case.
SHARD_DAYS = [1, 7, 28, 364]
# Telegraf keeps the messages that it has skipped in this database.
SKIPPED_DATABASE, SKIPPED_DAYS = "_telegraf", 7
# In seconds. The points of a server that needs longer are not compared.
COUNT_TIMEOUT = 30
# For so many seconds after it has dropped a point, a server does not count as accepting.
DROPPING_SECONDS = 600
DAY_SECONDS = 86_400
MIN_TIME_NS = -(2**63) + 2
RESTORE = "sdtd restore --only influxdb --replace loads a backup"
READ_AGAIN = "no server has all points, so let it read its topics again, as docs/services/influxdb.md#skipped-messages shows"


class QueryError(Exception):
    """A server did not answer, or refused a statement."""


class QueryRefused(QueryError):
    """A server has answered with an error."""


def read_settings() -> Settings:
    """Returns the content of control.json, which can change while the server runs."""
    with open(os.path.join(FOLDER, "control.json"), encoding="utf-8") as file:
        return json.load(file)


def query_series(address: str, statement: str, database: str = "", timeout: float = 10) -> list[dict[str, Any]]:
    """Runs a statement on a server. Returns its series, with times in nanoseconds."""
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
        raise QueryRefused(f"{address} refused `{statement.partition(' WITH PASSWORD')[0]}`: {result['error']}")
    return result.get("series", [])


def query(address: str, statement: str, database: str = "", timeout: float = 10) -> list[list[Any]]:
    """Runs a statement on a server. Returns the rows of all series."""
    return [row for series in query_series(address, statement, database, timeout) for row in series.get("values", [])]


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


def choose_shard_days(retention_days: int, present_days: float | None) -> float:
    """Returns the duration of new shards. `present_days` is that of a policy which has shards, and which must not grow.

    InfluxDB deletes whole shards, so they must be short compared with the retention. But each costs memory and open files.
    """
    fitting = max(days for days in SHARD_DAYS if days == 1 or retention_days <= 0 or days * 10 <= retention_days)
    return min(fitting, present_days or fitting)


def create_databases(settings: Settings) -> None:
    """Creates the missing databases, and sets the retention of all."""
    address = settings["address"]
    retention = dict.fromkeys(settings["databases"], int(settings["retention_days"]))
    if settings["compared_database"]:
        retention[SKIPPED_DATABASE] = SKIPPED_DAYS
    with_shards = {row[1] for row in query(address, "SHOW SHARD GROUPS") if row[2] == "autogen"}

    for database, days in retention.items():
        name = quote_name(database)
        query(address, f"CREATE DATABASE {name}")
        policies = query(address, f"SHOW RETENTION POLICIES ON {name}") if database in with_shards else []
        present_days = next((int(row[2].partition("h")[0]) / 24 for row in policies if row[0] == "autogen"), None)
        duration = f"{days}d" if days > 0 else "INF"
        query(address, f"ALTER RETENTION POLICY autogen ON {name} DURATION {duration} SHARD DURATION {24 * choose_shard_days(days, present_days):.0f}h")


def create_first_databases(settings: Settings, private_address: str) -> None:
    """Runs a new server at an address that no client knows, to create its databases. Telegraf would create them with short shards."""
    private = settings | {"address": private_address}
    with subprocess.Popen(INFLUXD, env=os.environ | {"INFLUXDB_HTTP_BIND_ADDRESS": private_address}) as server:
        while server.poll() is None:
            try:
                create_admin(private)
                create_databases(private)
                break
            except QueryRefused as error:
                print(error, flush=True)
                break
            except QueryError:
                time.sleep(0.1)
        server.terminate()


def responds_ok(address: str, path: str) -> bool:
    """Whether a GET request gets the status 200 within three seconds."""
    connection = http.client.HTTPConnection(address, timeout=3)
    with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", path)
        return connection.getresponse().status == 200
    return False


def find_complete_peer(settings: Settings) -> str | None:
    """Returns the address of another server that has all points."""
    complete = (peer for peer in settings["peers"] if responds_ok(f"{peer.rpartition(':')[0]}:{settings['state_port']}", "/complete"))
    return next(complete, None)


def copy_if_new(settings: Settings) -> bool:
    """Copies all databases from another server, if hooks/join.sh asks for that. Returns whether nothing is left to copy."""
    request = Path(settings["data"], "must-copy")
    if request.exists() and settings["peers"]:
        peer = find_complete_peer(settings)
        if not peer or subprocess.run([sys.executable, "-B", os.path.join(FOLDER, "backup.py"), "copy", peer], check=False).returncode:
            return False
        print(f"the points of {peer} are copied", flush=True)
    request.unlink(missing_ok=True)
    return True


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
        if state in (STARTING, COPYING) and not copy_if_new(settings):
            return COPYING
        # A point in the future says nothing of the present ones.
        since_target = f"time >= {target} AND time <= {max(target, time.time_ns())}"
        if target and not newest_time(settings, settings["address"], since_target, timeout=10):
            return BEHIND
    except QueryError as error:
        print(error, flush=True)
        return STARTING
    return CURRENT


def count_values(settings: Settings, address: str, since_ns: int) -> Counter[str]:
    """Returns the number of values that a server has from Telegraf after a time, for each field of each series."""
    measurements = ", ".join(map(quote_name, settings["compared_measurements"]))
    statement = f"SELECT count(*) FROM {measurements} WHERE time > {since_ns} GROUP BY *"
    counts: Counter[str] = Counter()
    for series in query_series(address, statement, settings["compared_database"], COUNT_TIMEOUT):
        # Each series lists all tags of the server's measurement, and those that it lacks as empty.
        tags = sorted(tag for tag in series.get("tags", {}).items() if tag[1])
        for field, count in zip(series["columns"][1:], series["values"][0][1:]):
            counts[repr((series["name"], tags, field))] = count or 0
    return counts


def find_missing_points(settings: Settings) -> str | None:
    """Says how many values this server lacks of those that another one had some seconds ago."""
    days = settings["retention_days"]
    # Servers delete expired shards at different moments.
    since_ns = max(time.time_ns() - (days * DAY_SECONDS - 3600) * 10**9, MIN_TIME_NS) if days > 0 else MIN_TIME_NS
    counts = {}
    for peer in settings["peers"] if settings["compared_measurements"] else []:
        with contextlib.suppress(QueryError):
            query(peer, "SHOW DATABASES", timeout=3)
            counts[peer] = count_values(settings, peer, since_ns)
    if not counts:
        return None

    for delay in (0, ALLOWED_DELAY[CURRENT]):
        time.sleep(delay)
        try:
            own = count_values(settings, settings["address"], since_ns)
        except QueryRefused as error:
            return f"can't read its points ({error})"
        except QueryError:
            return None
        missing, fullest = max((sum((count - own).values()), peer) for peer, count in counts.items())
        if not missing:
            return None
    return f"lacks {missing} values that {fullest} has. If its Telegraf does not catch up"


class PacedCheck:
    """The last result of a check whose cost grows with the data. The check runs at most a fraction of the time."""

    def __init__(self, check: Callable[[Settings], str | None]) -> None:
        self.check = check
        self.fault: str | None = None
        self.due = 0.0

    def run_if_due(self, settings: Settings) -> None:
        began = time.monotonic()
        if began >= self.due:
            self.fault = self.check(settings)
            took = time.monotonic() - began
            self.due = time.monotonic() + (took if self.fault else min(max(60, 200 * took), DAY_SECONDS))


def find_damage(settings: Settings) -> str | None:
    """Names a corrupt file, or a shard that InfluxDB could not open and leaves out of its answers."""
    data = Path(settings["data"])
    try:
        closed = find_closed_shards(data, lambda: {series["tags"]["id"] for series in query_series(settings["address"], "SHOW STATS FOR 'shard'")})
    except QueryError:
        closed = []
    damaged = closed or find_damaged_files(data)
    return f"has damaged data in {damaged[0]}" if damaged else None


class DropWatch:
    """Follows the server's counters of points. Telegraf only logs the points that InfluxDB drops, and goes on."""

    def __init__(self) -> None:
        self.dropped = self.written_at_drop = 0
        self.dropped_at = 0.0
        self.fault: str | None = None

    def update(self, counters: dict[str, int], now: float) -> None:
        dropped, written = counters["pointsWrittenDropped"], counters["pointsWrittenOK"]
        if dropped > self.dropped:
            self.dropped, self.written_at_drop, self.dropped_at = dropped, written, now
        is_dropping = dropped > 0 and (written == self.written_at_drop or now - self.dropped_at < DROPPING_SECONDS)
        cause = "which were older than `retention_days` or had another type than their field; `sdtd logs --only telegraf` says more"
        self.fault = f"has dropped {dropped} points, {cause}" if is_dropping else None


class StateServer(socketserver.ThreadingTCPServer):
    """The port at which the load balancer and sdtd ask for the state."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, address: tuple[str, int]) -> None:
        super().__init__(address, StateHandler)
        self.state = STARTING
        self.has_complete_peer = False
        self.damage, self.missing, self.drops = PacedCheck(find_damage), PacedCheck(find_missing_points), DropWatch()

    def find_obstacle(self, path: str) -> str | None:
        """Returns why the server is not as a path asks; `None` if it is."""
        if path == "/source":
            reader = read_settings()["reader"]
            if reader and not responds_ok(reader, "/"):
                return "may lack points, since its Telegraf does not run: `sdtd start --only telegraf` starts it"
            path = "/complete"
        needs_current = path in ("/current", "/complete", "/preferred")
        if self.state in (STARTING, COPYING) or (needs_current and self.state != CURRENT):
            return self.state
        fault = self.damage.fault or self.missing.fault
        if fault and (path == "/complete" or (path == "/preferred" and self.has_complete_peer)):
            settings = read_settings()
            repair = f"sdtd deploy --reinitialize {settings['instance']} copies the points of another server" if settings["peers"] else RESTORE
            # A copy would drop the points that only this server has.
            is_mutual = not self.damage.fault and not self.has_complete_peer
            return f"{fault}: {READ_AGAIN if is_mutual else repair}"
        return self.drops.fault if path == "/accepting" else None

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignores connections that the load balancer resets after a check."""


class StateHandler(http.server.BaseHTTPRequestHandler):
    """Answers the paths at the top of this file."""

    server: StateServer
    timeout = 5

    def do_GET(self) -> None:
        if urllib.parse.urlsplit(self.path).path in influxdb_queries.PATHS:
            # A client may take its time for a large response.
            self.connection.settimeout(300)
            return influxdb_queries.forward(self, read_settings()["address"])
        obstacle = self.server.find_obstacle(self.path)
        text = f"the server {obstacle or self.server.state}"
        if not obstacle and self.path == "/version":
            text = json.dumps(query(read_settings()["address"], "SHOW DIAGNOSTICS FOR 'build'"))
        self.send_response(503 if obstacle else 200)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(f"{text}\n".encode())

    do_HEAD = do_POST = do_GET

    def log_message(self, *arguments: object) -> None:
        """Keeps the checks out of the log."""


def watch_server(listener: StateServer) -> NoReturn:
    """Keeps the state of the listener up to date, forever."""
    while True:
        settings = read_settings()
        state = next_state(settings, listener.state)
        if state == CURRENT:
            # A server that returns must not get queries before its points are counted.
            if listener.state != CURRENT:
                listener.missing.due = 0
            listener.missing.run_if_due(settings)
            listener.has_complete_peer = bool((listener.damage.fault or listener.missing.fault) and find_complete_peer(settings))
        if state != listener.state:
            print("this server " + state, flush=True)
        listener.state = state

        if settings["compared_database"]:
            with contextlib.suppress(QueryError):
                (counters,) = query_series(settings["address"], "SHOW STATS FOR 'httpd'")
                listener.drops.update(dict(zip(counters["columns"], counters["values"][0])), time.monotonic())


def watch_files(listener: StateServer) -> NoReturn:
    """Checks the files in a thread of its own, since reading all of them can take minutes."""
    while True:
        if listener.state != STARTING:
            listener.damage.run_if_due(read_settings())
        time.sleep(2)


def run_server(state_address: str) -> NoReturn:
    """Becomes InfluxDB, in the same process, so that signals reach it. A child process answers for its state."""
    host, port = state_address.rsplit(":", 1)
    settings = read_settings()
    prepare_start(Path(settings["data"]))
    if not Path(settings["data"], "meta", "meta.db").exists():
        create_first_databases(settings, settings["address"].rpartition(":")[0] + ":" + port)

    listener = StateServer((host, int(port)))
    # InfluxDB inherits one end of the pipe. However it ends, the child reads the end of the file, and ends too.
    read_end, write_end = os.pipe()
    if os.fork():
        os.set_inheritable(write_end, True)
        os.execv(INFLUXD[0], INFLUXD)
    os.close(write_end)
    threading.Thread(target=listener.serve_forever, daemon=True).start()
    threading.Thread(target=watch_server, args=[listener], daemon=True).start()
    threading.Thread(target=watch_files, args=[listener], daemon=True).start()
    os.read(read_end, 1)
    if listener.state == STARTING:
        # InfluxDB's own last line has no level, by which sdtd finds the errors in a log.
        print("ERROR: InfluxDB could not open its files or its ports; its line `run: …` says why", flush=True)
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
