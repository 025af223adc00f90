#!/usr/bin/python3
# Written by sdtd; it is overwritten by the next deploy.
"""Runs the command of an app, and tells sdtd how it is doing.

launcher.py run      runs it: all the time, while it holds a lock, on a schedule, or once
launcher.py state    prints the instance's state
launcher.py ready    fails unless the instance has started, and its port or health path answers
launcher.py healthy  also fails if the last scheduled run failed

The states are `starting`, `running`, `standby` (another instance has the lock), `waiting` (for the next scheduled run),
`failed` (the last scheduled run) and `done` (a one-time job). If a server or worker ends, the launcher ends with an error,
and the service manager starts it again.
"""

import ctypes
import datetime
import hashlib
import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
import time

CONFIG = os.path.dirname(os.path.abspath(__file__))

# Seconds that a command must stay up before it counts as running, as `min_healthy_time` of Nomad.
MIN_HEALTHY = 5
# Seconds after which ZooKeeper gives the lock of a silent instance to another one.
SESSION_TIMEOUT = 15
# Seconds that the command goes on without a connection to ZooKeeper. The client notices the loss after two thirds of the
# session timeout at the latest, so the command is gone before another instance gets the lock.
LOCK_GRACE = 4
PAUSE = 0.25


def read_json(name):
    """Returns the content of a file in the app's configuration folder."""
    with open(os.path.join(CONFIG, name), encoding="utf-8") as file:
        return json.load(file)


def log(level, message):
    """Writes a line to the app's log."""
    print(level, "launcher:", message, flush=True)


class LockLost(Exception):
    """Another instance may have the lock by now."""


class InstanceLock:
    """The lock in ZooKeeper that lets one instance of the app work."""

    def __init__(self, instance):
        # Only apps with a lock have these.
        from kazoo.client import KazooClient
        from kazoo.handlers.threading import SequentialThreadingHandler

        class ImpatientHandler(SequentialThreadingHandler):
            """Gives up a dead server after a second. By default that takes the whole session, and loses the lock."""

            def create_connection(self, *args, **options):
                return super().create_connection(*args, **dict(options, timeout=1))

        servers, retry = instance["lock_servers"], dict(max_tries=-1, delay=0.2, max_delay=1)
        self.client = KazooClient(servers, timeout=SESSION_TIMEOUT, connection_retry=retry, handler=ImpatientHandler())
        self.client.add_listener(self.note_connection)
        self.folder = "/sdtd-apps/{cluster}/{app}".format(**instance)
        self.lock = self.client.Lock(self.folder, instance["host"])
        self.disconnected_since = None
        self.has_expired = False
        self.client.start(timeout=60)

    def note_connection(self, state):
        """Remembers since when the connection is down, and whether the session has ended."""
        self.has_expired |= state == "LOST"
        if state == "CONNECTED":
            self.disconnected_since = None
        elif self.disconnected_since is None:
            self.disconnected_since = time.monotonic()

    def acquire(self, on_standby):
        """Waits for the lock. Calls `on_standby` once another instance has had it long enough to count as running."""
        from kazoo.exceptions import KazooException

        holder, since = None, time.monotonic()
        while True:
            try:
                self.has_expired = False
                if self.lock.acquire(blocking=False):
                    return
                # A node's name is new each time that an instance takes the lock.
                first = min(self.client.get_children(self.folder), key=lambda node: node[-10:], default=None)
            except KazooException:
                first = None
            if first is None or first != holder:
                holder, since = first, time.monotonic()
            elif time.monotonic() - since > MIN_HEALTHY:
                on_standby()
            time.sleep(1)

    def check(self):
        """Raises LockLost if the session has ended, or the connection is down for too long."""
        since = self.disconnected_since
        if self.has_expired or (since is not None and time.monotonic() - since > LOCK_GRACE):
            raise LockLost()

    def release(self):
        """Ends the session, so that another instance takes over at once."""
        self.client.stop()


class Launcher:
    """Runs the command of one instance, and keeps its state in a file."""

    def __init__(self):
        self.app, self.instance = read_json("app.json"), read_json("instance.json")
        self.tmp = os.path.join(self.instance["data"], "tmp")
        self.state_file = os.path.join(self.tmp, "launcher-state")
        self.state = None
        self.lock = None
        self.is_static = self.app["command"] is None

    def set_state(self, state):
        """Writes the state, with this process's ID, so that the state of a dead launcher does not count."""
        if state != self.state:
            self.state = state
            with open(self.state_file + ".new", "w", encoding="utf-8") as file:
                file.write("%d %s" % (os.getpid(), state))
            os.replace(self.state_file + ".new", self.state_file)

    def read_state(self):
        """Returns the state that the running launcher wrote, or `stopped` if none runs."""
        try:
            with open(self.state_file, encoding="utf-8") as file:
                pid, state = file.read().split()
            with open("/proc/%s/cmdline" % pid, "rb") as file:
                return state if os.fsencode(CONFIG) in file.read() else "stopped"
        except (OSError, ValueError):
            return "stopped"

    def check_port(self):
        """Exits with an error unless the app's port, if it has one, is open and its health path answers with status 200."""
        port, path = self.instance["port"], self.app["health"]
        if not port:
            return
        connection = http.client.HTTPConnection(self.instance["own_address"], port, timeout=10)
        try:
            connection.connect()
            if path:
                connection.request("GET", path)
                status = connection.getresponse().status
                if status != 200:
                    sys.exit("GET %s answers with status %d" % (path, status))
        except (OSError, http.client.HTTPException) as error:
            sys.exit("port %d does not answer: %s" % (port, error))

    def replace_references(self, text):
        """Replaces the references to services in a text by their values."""
        for name, value in self.instance["references"].items():
            text = text.replace("${" + name + "}", value)
        return text

    def environment(self):
        """Returns the variables of the command: those of sdtd, then the app's own, then its secrets."""
        instance = self.instance
        variables = dict(os.environ, APP_NAME=instance["app"], APP_HOST=instance["host"], BIND=instance["bind"])
        variables.update(APP_DATA=os.path.join(instance["data"], "files"), TMPDIR=self.tmp)
        variables.update(HOME=variables["APP_DATA"], PYTHONUNBUFFERED="1")
        # The code is read-only, so Python keeps its compiled files here.
        variables["PYTHONPYCACHEPREFIX"] = os.path.join(self.tmp, "compiled")
        # The wheels fit the system's Python, not another one that an operator's PATH may have first.
        folders = ["/usr/bin", variables.get("PATH", os.defpath)]
        if instance["packages"]:
            variables["PYTHONPATH"] = instance["packages"]
            folders.insert(0, os.path.join(instance["packages"], "bin"))
        variables["PATH"] = ":".join(folders)
        if instance["port"]:
            variables["PORT"] = str(instance["port"])
        variables.update((name, self.replace_references(value)) for name, value in self.app["env"].items())
        variables.update((key.split()[1], value) for key, value in instance["hidden"].items())
        return variables

    def command_line(self):
        """Returns the program and its arguments: a shell with the app's command, or the web server of a static site."""
        if not self.is_static:
            return ["/bin/sh", "-c", self.replace_references(self.app["command"])]
        # On a local host, root may run the site, and then only root can read its files.
        user = ["-g", "user root;"] if os.getuid() == 0 else []
        return ["/usr/sbin/nginx", "-c", os.path.join(CONFIG, "site.conf"), *user]

    def run_command(self, state_when_up):
        """Runs the command to its end, and returns its exit code. Sets the state once it has stayed up for a while."""
        process = subprocess.Popen(
            self.command_line(),
            cwd=self.instance["code"],
            env=self.environment(),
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
            # nginx finishes its requests on SIGQUIT, and cuts them off on SIGTERM.
            stop_process_group(process, signal.SIGQUIT if self.is_static else signal.SIGTERM, stop_within)

    def pause(self):
        """Sleeps for a moment. Raises LockLost if the instance must not go on."""
        time.sleep(PAUSE)
        if self.lock:
            self.lock.check()

    def run_on_schedule(self):
        """Runs the command at each time of the schedule. Times that pass while it runs are skipped."""
        from croniter import croniter  # only scheduled apps have it

        code = 0
        while True:
            now = datetime.datetime.now(datetime.timezone.utc)
            due = croniter(self.app["schedule"], now).get_next(datetime.datetime)
            self.set_state("failed" if code else "waiting")
            log("INFO", "the next run is at " + due.strftime("%Y-%m-%d %H:%M UTC"))
            while time.time() < due.timestamp():
                self.pause()
            code = self.run_command("running")
            log("ERROR" if code else "INFO", "the run ended with exit code %d" % code)

    def run_once(self):
        """Runs the command unless this version has succeeded before, and then stays, so that sdtd sees the result."""
        version = json.dumps([self.app["command"], self.app["env"], self.instance["code"], self.instance["packages"]])
        marker = os.path.join(self.instance["data"], "done-" + hashlib.sha256(version.encode()).hexdigest()[:12])
        if not os.path.exists(marker):
            code = self.run_command("starting")
            if code:
                # Without an error, or the service manager would repeat a job that fails halfway for ever.
                log("ERROR", "the command ended with exit code %d; the next deploy runs it again" % code)
                sys.exit(0)
            open(marker, "w", encoding="utf-8").close()
        self.set_state("done")
        while True:
            signal.pause()

    def remove_earlier_compiled_files(self):
        """Deletes what Python compiled for versions of the code and of the packages that the host no longer has."""
        store = os.path.dirname(os.path.dirname(self.instance["code"]))
        compiled = os.path.join(self.tmp, "compiled", store.lstrip("/"))
        for name in os.listdir(compiled) if os.path.isdir(compiled) else []:
            if not os.path.exists(os.path.join(store, name)):
                shutil.rmtree(os.path.join(compiled, name), ignore_errors=True)

    def run(self):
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
                sys.exit("ERROR launcher: the command ended with exit code %d" % self.run_command("running"))
        except LockLost:
            sys.exit("WARNING launcher: the command was killed, since ZooKeeper may give the lock to another instance")
        finally:
            if self.lock:
                self.lock.release()


def exit_on_signal(*_):
    """Ends the launcher without an error, after it has stopped the command. Further signals don't interrupt that."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(0)


def end_with_parent():
    """Asks Linux to send SIGTERM to this process if the launcher is killed (PR_SET_PDEATHSIG)."""
    ctypes.CDLL(None).prctl(1, signal.SIGTERM)


def stop_process_group(process, stop_signal, within):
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


def main():
    if len(sys.argv) != 2 or sys.argv[1] not in ("run", "state", "ready", "healthy"):
        sys.exit("usage: launcher.py run | state | ready | healthy")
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


if __name__ == "__main__":
    main()
