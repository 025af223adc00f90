#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Runs the command of an app, and reports its state to sdtd.

launcher.py run      runs it: all the time, while it holds a lock, on a schedule, or once
launcher.py exec …   execs another command, with the app's folder and variables
launcher.py state    prints the instance's state
launcher.py ready    fails unless the instance has started, and its port or health path responds
launcher.py serves   also fails while a load balancer of its route sends it no requests
launcher.py healthy  also fails if the last scheduled run failed

The states are `starting`, `running`, `standby` (another instance has the lock), `waiting` (for the next scheduled run),
`failed` (the last scheduled run) and `done` (a one-time job). If a server or worker ends, the launcher ends with an error,
and the service manager starts it again.

After a rollback the JSON files can be those of an earlier sdtd, so keys that came later are optional.
"""

from __future__ import annotations

import ctypes
import datetime
import hashlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any, NoReturn

Settings = dict[str, Any]

CONFIG = os.path.dirname(os.path.abspath(__file__))

# Seconds that a command must stay up before it counts as running, as `min_healthy_time` of Nomad.
MIN_HEALTHY = 5
# Seconds after which ZooKeeper gives the lock of a silent instance to another one.
SESSION_TIMEOUT = 15
# Seconds that the command goes on without a connection to ZooKeeper. The client notices the loss after two thirds of the
# session timeout at the latest, so the command is gone before another instance gets the lock.
LOCK_GRACE = 4
PAUSE = 0.25
# Seconds until each load balancer knows that an instance is stopping. They poll its agent twice a second.
AGENT_DELAY = 1.5
# Timeout in seconds for a load balancer's view of this instance. A host that is off must not slow down `sdtd status`.
VERDICT_TIMEOUT = 1
# The exit code of a shell that does not find a program.
NOT_FOUND = 127


def read_json(name: str) -> Settings:
    """Returns the content of a file in the app's configuration folder."""
    with open(os.path.join(CONFIG, name), encoding="utf-8") as file:
        return json.load(file)


def log(level: str, message: str) -> None:
    """Writes a line to the app's log."""
    print(level, "launcher:", message, flush=True)


class LockLost(Exception):
    """Another instance may have the lock by now."""


class InstanceLock:
    """The lock in ZooKeeper that lets one instance of the app work."""

    def __init__(self, instance: Settings) -> None:
        # Only apps with a lock have these.
        from kazoo.client import KazooClient
        from kazoo.handlers.threading import SequentialThreadingHandler

        class ImpatientHandler(SequentialThreadingHandler):
            """Gives up connecting to a dead server after a second. The default is the session timeout, which loses the lock."""

            def create_connection(self, *args: object, **options: object) -> object:
                return super().create_connection(*args, **dict(options, timeout=1))

        servers, retry = instance["lock_servers"], dict(max_tries=-1, delay=0.2, max_delay=1)
        self.client = KazooClient(servers, timeout=SESSION_TIMEOUT, connection_retry=retry, handler=ImpatientHandler())
        self.client.add_listener(self.note_connection)
        self.folder = "/sdtd-apps/{cluster}/{app}".format(**instance)
        self.lock = self.client.Lock(self.folder, instance["host"])
        self.disconnected_since: float | None = None
        self.has_expired = False
        self.client.start(timeout=60)

    def note_connection(self, state: str) -> None:
        """Records when the connection was lost, and whether the session has expired."""
        self.has_expired |= state == "LOST"
        if state == "CONNECTED":
            self.disconnected_since = None
        elif self.disconnected_since is None:
            self.disconnected_since = time.monotonic()

    def acquire(self, on_standby: Callable[[], None]) -> None:
        """Waits for the lock. Calls `on_standby` once another instance has had it long enough to count as running."""
        from kazoo.exceptions import KazooException

        holder, since = None, time.monotonic()
        while True:
            try:
                self.has_expired = False
                if self.lock.acquire(blocking=False):
                    return
                # The znode has a new name each time that an instance acquires the lock.
                first = min(self.client.get_children(self.folder), key=lambda node: node[-10:], default=None)
            except KazooException:
                first = None
            if first is None or first != holder:
                holder, since = first, time.monotonic()
            elif time.monotonic() - since > MIN_HEALTHY:
                on_standby()
            time.sleep(1)

    def check(self) -> None:
        """Raises LockLost if the session has ended, or the connection is down for too long."""
        since = self.disconnected_since
        if self.has_expired or (since is not None and time.monotonic() - since > LOCK_GRACE):
            raise LockLost()

    def release(self) -> None:
        """Ends the session, so that another instance takes over immediately."""
        self.client.stop()


class RouteAgent:
    """Tells the load balancers whether to send requests to this instance (`agent-check` of HAProxy)."""

    def __init__(self, instance: Settings) -> None:
        self.instance = instance
        self.answer = b"up\n"
        self.listener = socket.create_server((instance["bind"], instance["agent_port"]))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        """Sends the state to each connection."""
        while True:
            try:
                with self.listener.accept()[0] as connection:
                    connection.sendall(self.answer)
            except OSError:
                time.sleep(0.05)  # the load balancer retries

    def drain(self, process: subprocess.Popen[bytes], within: float) -> None:
        """Stops new requests, and waits up to `within` seconds until the command has finished those in flight."""
        self.answer = b"down\n"
        time.sleep(AGENT_DELAY)
        until = time.monotonic() + within
        while process.poll() is None and self.has_open_requests():
            if time.monotonic() > until:
                log("WARNING", "connections are still open after `stop_within`, and are cut off")
                return
            time.sleep(0.1)

    def has_open_requests(self) -> bool:
        """Whether the app's port has an established connection."""
        address = socket.gethostbyname(self.instance["bind"])
        for table in filter(os.path.exists, ("/proc/self/net/tcp", "/proc/self/net/tcp6")):
            with open(table, encoding="ascii") as file:
                if has_established_connection(file, address, self.instance["port"]):
                    return True
        return False


class Launcher:
    """Runs the command of one instance, and keeps its state in a file."""

    def __init__(self) -> None:
        self.app, self.instance = read_json("app.json"), read_json("instance.json")
        self.tmp = os.path.join(self.instance["data"], "tmp")
        self.state_file = os.path.join(self.tmp, "launcher-state")
        self.state: str | None = None
        self.lock: InstanceLock | None = None
        self.agent: RouteAgent | None = None
        self.is_static = self.app["command"] is None

    def set_state(self, state: str) -> None:
        """Writes the state, with this process's ID, so that the state of a dead launcher does not count."""
        if state != self.state:
            self.state = state
            with open(self.state_file + ".new", "w", encoding="utf-8") as file:
                file.write("%d %s" % (os.getpid(), state))
            os.replace(self.state_file + ".new", self.state_file)

    def read_state(self) -> str:
        """Returns the state that the running launcher wrote, or `stopped` if none runs."""
        try:
            with open(self.state_file, encoding="utf-8") as file:
                pid, state = file.read().split()
            with open("/proc/%s/cmdline" % pid, "rb") as file:
                return state if os.fsencode(CONFIG) in file.read() else "stopped"
        except (OSError, ValueError):
            return "stopped"

    def check_port(self) -> None:
        """Exits with an error unless the app's port, if it has one, is open and its health path returns status 200."""
        port, path = self.instance["port"], self.app["health"]
        if not port:
            return
        connection = http.client.HTTPConnection(self.instance["own_address"], port, timeout=10)
        try:
            connection.connect()
            if path:
                # The same request as the load balancer's health check.
                host = ((self.app["route"] or {}).get("hosts") or ["localhost"])[0]
                connection.request("GET", path, headers={"Host": host})
                answer = connection.getresponse()
                if answer.status != 200:
                    target = answer.getheader("Location")
                    sys.exit("GET %s with `Host: %s` answers with status %d%s" % (path, host, answer.status, ", to " + target if target else ""))
        except (OSError, http.client.HTTPException) as error:
            sys.exit("port %d does not answer: %s" % (port, error))

    def check_balancers(self) -> None:
        """Exits with an error if a load balancer sends this instance no requests. Unreachable load balancers are ignored."""
        if not self.instance.get("agent_port"):
            return
        route = read_json("balancers.json")
        refusing = []

        def ask(name: str, address: str) -> None:
            connection = http.client.HTTPConnection(address, self.app["route"]["port"], timeout=VERDICT_TIMEOUT)
            try:
                connection.request("GET", "/", headers={"Sdtd-Backend": route["backend"]})
                if connection.getresponse().read(64) == b"sdtd: down":
                    refusing.append(name)
            except (OSError, http.client.HTTPException):
                pass  # sdtd checks the load balancers themselves

        threads = [threading.Thread(target=ask, args=balancer, daemon=True) for balancer in route["balancers"].items()]
        for thread in threads:
            thread.start()
        until = time.monotonic() + VERDICT_TIMEOUT
        for thread in threads:
            thread.join(max(0, until - time.monotonic()))

        if refusing:
            place = "%s:%d" % (route["address"], self.instance["port"])
            sys.exit(
                "the load balancer on %s sends it no requests: it answers on its own host, but fails the check at %s. Does it listen on $BIND?"
                % (", ".join(sorted(refusing)), place)
            )

    def replace_references(self, text: str) -> str:
        """Replaces the references to services in a text by their values."""
        for name, value in self.instance["references"].items():
            text = text.replace("${" + name + "}", value)
        return text

    def environment(self, runtime: str) -> dict[str, str]:
        """Returns the variables of the command: those of sdtd, then the app's own, then its secrets.

        The folder `runtime` is created anew, with links to the app's Python and packages.
        """
        instance = self.instance
        own = dict(APP_NAME=instance["app"], APP_HOST=instance["host"], BIND=instance["bind"])
        own.update(APP_DATA=os.path.join(instance["data"], "files"), TMPDIR=self.tmp)
        if instance["port"]:
            own["PORT"] = str(instance["port"])

        variables = dict(os.environ, HOME=own["APP_DATA"], **own)
        self.add_runtimes(variables, runtime)
        if self.app.get("timezone"):
            variables["TZ"] = self.app["timezone"]

        for name, value in self.app["env"].items():
            variables[name] = self.replace_references(expand_variables(value, own))
        variables.update((key.split()[1], value) for key, value in instance["hidden"].items())
        return variables

    def add_runtimes(self, variables: dict[str, str], base: str) -> None:
        """Adds the variables by which the command finds Python with its packages, Java and Node."""
        instance = self.instance
        shutil.rmtree(base, ignore_errors=True)
        os.makedirs(os.path.join(base, "bin"))
        # The wheels fit the system's Python, not another one that an operator's PATH may have first.
        os.symlink("/usr/bin/python3", os.path.join(base, "bin", "python"))
        folders = [os.path.join(base, "bin"), "/usr/bin", variables.get("PATH", os.defpath)]
        # The code is read-only, so Python keeps its compiled files here.
        variables.update(PYTHONUSERBASE=base, PYTHONUNBUFFERED="1", PYTHONPYCACHEPREFIX=os.path.join(self.tmp, "compiled"))
        if instance["packages"]:
            # Unlike PYTHONPATH, this reads the packages' own .pth files, and leaves that variable to the app.
            site = sysconfig.get_path("purelib", "posix_user", {"userbase": base})
            os.makedirs(site)
            with open(os.path.join(site, "requirements.pth"), "w", encoding="utf-8") as file:
                file.write("import site; site.addsitedir(%r)\n" % instance["packages"])
            folders.insert(0, os.path.join(instance["packages"], "bin"))

        if instance.get("java_home"):
            variables["JAVA_HOME"] = instance["java_home"]
            # Java ignores TMPDIR, and /tmp can't be written.
            variables["JAVA_TOOL_OPTIONS"] = "-Djava.io.tmpdir=" + self.tmp
            folders.insert(0, os.path.join(instance["java_home"], "bin"))

        # npm would write its logs to $HOME, where they would count as the app's data.
        variables.update(npm_config_cache=os.path.join(self.tmp, "npm"), npm_config_update_notifier="false")
        if instance.get("authority"):
            # Node's drivers check a server's certificate even with `sslmode=require`.
            variables["NODE_EXTRA_CA_CERTS"] = os.path.join(base, "authority.pem")
            with open(variables["NODE_EXTRA_CA_CERTS"], "w", encoding="ascii") as file:
                file.write(instance["authority"])
        variables["PATH"] = ":".join(folders)

    def command_line(self) -> list[str]:
        """Returns the program and its arguments: a shell with the app's command, or the web server of a static site."""
        if not self.is_static:
            return ["/bin/sh", "-c", self.replace_references(self.app["command"])]
        # On a local host, root may run the site, and then only root can read its files.
        user = ["-g", "user root;"] if os.getuid() == 0 else []
        return ["/usr/sbin/nginx", "-c", os.path.join(CONFIG, "site.conf"), *user]

    def run_command(self, state_when_up: str) -> int:
        """Runs the command to its end, and returns its exit code. Sets the state once it has stayed up for a while."""
        process = subprocess.Popen(
            self.command_line(),
            cwd=self.instance["code"],
            env=self.environment(os.path.join(self.tmp, "runtime")),
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            preexec_fn=end_with_parent,
        )
        began, stop_within = time.monotonic(), self.app["stop_within"]
        try:
            while process.poll() is None:
                if time.monotonic() - began > MIN_HEALTHY:
                    self.set_state(state_when_up)
                self.pause()
            return process.returncode
        except LockLost:
            stop_within = 0
            raise
        finally:
            if self.agent and stop_within and process.poll() is None:
                self.agent.drain(process, stop_within)
            # nginx finishes its requests on SIGQUIT, and cuts them off on SIGTERM.
            stop_process_group(process, signal.SIGQUIT if self.is_static else signal.SIGTERM, stop_within)

    def become_command(self, command: list[str]) -> NoReturn:
        """Execs a command for `sdtd shell`. Its runtime is in the shell's temporary folder, since the app is using its own."""
        environment = self.environment(os.path.join(os.environ["TMPDIR"], "runtime"))
        os.chdir(self.instance["code"])
        # Python ignores these signals, and the command would inherit that disposition.
        for number in (signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(number, signal.SIG_DFL)
        try:
            os.execvpe(command[0], command, environment)
        except OSError as error:
            print("sdtd shell: %s: %s" % (command[0], error.strerror), file=sys.stderr)
            sys.exit(NOT_FOUND)

    def pause(self) -> None:
        """Sleeps for a moment. Raises LockLost if the instance must not go on."""
        time.sleep(PAUSE)
        if self.lock:
            self.lock.check()

    def run_on_schedule(self) -> NoReturn:
        """Runs the command at each time of the schedule. Times that pass while it runs are skipped."""
        code = 0
        while True:
            due = next_run(self.app["schedule"], self.app.get("timezone"), time.time())
            self.set_state("failed" if code else "waiting")
            log("INFO", "the next run is at " + due.strftime("%Y-%m-%d %H:%M %Z"))
            while time.time() < due.timestamp():
                self.pause()
            code = self.run_command("running")
            log("ERROR" if code else "INFO", "the run ended with exit code %d" % code)

    def run_once(self) -> NoReturn:
        """Runs the command unless this version has succeeded before, and then keeps running, so that sdtd sees the result."""
        version = json.dumps([self.app["command"], self.app["env"], self.instance["code"], self.instance["packages"]])
        marker = os.path.join(self.instance["data"], "done-" + hashlib.sha256(version.encode()).hexdigest()[:12])
        if not os.path.exists(marker):
            code = self.run_command("starting")
            if code:
                # Exit without an error, or the service manager would retry a job that fails halfway forever.
                print(describe_end(code) + "; the next deploy runs it again", flush=True)
                sys.exit(0)
            # After a power cut, the marker must neither be there without the command's results, nor be missing.
            subprocess.run(["sync", "-f", self.instance["data"]], check=True)
            open(marker, "w", encoding="utf-8").close()
            subprocess.run(["sync", self.instance["data"]], check=True)
        self.set_state("done")
        while True:
            signal.pause()

    def remove_earlier_compiled_files(self) -> None:
        """Deletes what Python compiled for versions of the code and of the packages that the host no longer has."""
        store = os.path.dirname(os.path.dirname(self.instance["code"]))
        compiled = os.path.join(self.tmp, "compiled", store.lstrip("/"))
        for name in os.listdir(compiled) if os.path.isdir(compiled) else []:
            if not os.path.exists(os.path.join(store, name)):
                shutil.rmtree(os.path.join(compiled, name), ignore_errors=True)

    def run(self) -> None:
        """Runs the app until the launcher gets SIGTERM, the command ends, or the lock is lost."""
        signal.signal(signal.SIGTERM, exit_on_signal)
        os.makedirs(os.path.join(self.instance["data"], "files"), exist_ok=True)
        self.set_state("starting")
        self.remove_earlier_compiled_files()
        try:
            if self.app["runs"] == "one":
                self.lock = InstanceLock(self.instance)
                self.lock.acquire(on_standby=lambda: self.set_state("standby"))
                log("INFO", "this instance has the lock")
            if self.app["schedule"]:
                self.run_on_schedule()
            elif self.app["runs"] == "once":
                self.run_once()
            else:
                self.set_state("starting")
                if self.instance.get("agent_port"):
                    self.agent = RouteAgent(self.instance)
                sys.exit(describe_end(self.run_command("running")))
        except LockLost:
            sys.exit("WARNING launcher: the command was killed, since ZooKeeper may give the lock to another instance")
        finally:
            if self.lock:
                self.lock.release()


def has_established_connection(table: Iterable[str], address: str, port: int) -> bool:
    """Whether the lines of a TCP table of proc_net(5) have an established connection at an IPv4 address and port."""
    packed = socket.inet_aton(address)
    # Local hosts share these tables, and differ by their addresses.
    own = ("%08X" % int.from_bytes(packed, sys.byteorder) if any(packed) else "") + ":%04X" % port
    return any(row[1].endswith(own) and row[3] == "01" for row in map(str.split, table))


def expand_variables(text: str, variables: dict[str, str]) -> str:
    """Replaces `${NAME}` and `${NAME:-DEFAULT}`. An unknown name without a default stays as it is."""
    return re.sub(r"\$\{(\w+)(?::-([^}]*))?\}", lambda found: variables.get(found[1], found[2] or found[0]), text)


def next_run(schedule: str, timezone: str | None, now: float) -> datetime.datetime:
    """Returns the first time of a schedule after the timestamp `now`, in a time zone or else in UTC.

    A time that the clocks skip in spring comes an hour later, and one that they repeat in autumn counts once.
    """
    from zoneinfo import ZoneInfo

    from croniter import croniter  # only scheduled apps have it

    zone = ZoneInfo(timezone) if timezone else datetime.timezone.utc
    # croniter gets no zone: its versions differ in how they handle DST. The search begins early, to find a skipped time.
    times = croniter(schedule, datetime.datetime.fromtimestamp(now, zone).replace(tzinfo=None) - datetime.timedelta(hours=1))
    while True:
        due = times.get_next(datetime.datetime).replace(tzinfo=zone)
        if due.timestamp() > now:
            return due


def describe_end(code: int) -> str:
    """Returns the log's line for the end of the command. It has no level, so that sdtd shows the output before it too."""
    hint = ": a program was not found. Java and Node need `needs: [java]` or `needs: [node]`" if code == NOT_FOUND else ""
    return "launcher: the command ended with exit code %d%s" % (code, hint)


def exit_on_signal(*_: object) -> NoReturn:
    """Ends the launcher without an error, after it has stopped the command. Further signals don't interrupt that."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(0)


def end_with_parent() -> None:
    """Asks Linux to send SIGTERM to this process if the launcher is killed (PR_SET_PDEATHSIG)."""
    ctypes.CDLL(None).prctl(1, signal.SIGTERM)


def stop_process_group(process: subprocess.Popen[bytes], stop_signal: int, within: float) -> None:
    """Sends a signal to a process and its children, and kills those that remain after `within` seconds."""
    until = time.monotonic() + within
    try:
        os.killpg(process.pid, stop_signal)
        while time.monotonic() < until:
            process.poll()
            os.killpg(process.pid, 0)
            time.sleep(0.05)
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass  # all have ended


def main() -> None:
    if len(sys.argv) > 2 and sys.argv[1] == "exec":
        Launcher().become_command(sys.argv[2:])
    if len(sys.argv) != 2 or sys.argv[1] not in ("run", "state", "ready", "serves", "healthy"):
        sys.exit("usage: launcher.py run | exec COMMAND | state | ready | serves | healthy")
    launcher = Launcher()
    if sys.argv[1] == "run":
        launcher.run()
    state = launcher.read_state()
    if sys.argv[1] == "state":
        print(state)
    elif state in ("stopped", "starting"):
        sys.exit("it is " + state)
    elif sys.argv[1] == "healthy" and state == "failed":
        sys.exit("its last scheduled run failed")
    else:
        launcher.check_port()
        if sys.argv[1] != "ready":
            launcher.check_balancers()


if __name__ == "__main__":
    main()
