"""The lab of five hosts, and plain ssh to them."""

import fcntl
import os
import socket
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
LAB = Path(os.environ.get("SDTD_LAB", "/var/tmp/sdtd-lab"))
HOSTS = [f"pi{n}" for n in range(1, 6)]
KEEPERS = HOSTS[:3]


def address(host):
    return f"10.77.0.{host[2:]}"


def run(*words, check=True, **more):
    ended = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=900, **more)
    if check and ended.returncode:
        sys.exit(f"bench: {' '.join(map(str, words))} ended with {ended.returncode}:\n{ended.stdout.decode()[-3000:]}")
    return ended


def lab(*words):
    ended = run(ROOT / "lab/lab", *words, check=False)
    if ended.returncode == 77:
        print(f"bench: skipped: {ended.stdout.decode().strip()}", file=sys.stderr)
        sys.exit(77)
    if ended.returncode:
        sys.exit(f"bench: lab {words}: {ended.stdout.decode()}")


def fresh(nodes=5):
    lab("down")
    lab("up", "--nodes", str(nodes))


def limit_link(mbit: int) -> None:
    """Limits what this machine sends to all hosts together, until the lab is down. The hosts reach each other at full speed."""
    run("tc", "qdisc", "replace", "dev", "sdtdlab0", "root", "tbf", "rate", f"{mbit}mbit", "burst", "64kb", "latency", "50ms")


def alone():
    """Takes the lab's lock, as the lab's tests do. The lock is held as long as the returned file is open."""
    file = open("/tmp/sdtd-lab-user.lock", "w")
    fcntl.flock(file, fcntl.LOCK_EX)
    return file


def ssh(host, command, *options, stdin=subprocess.DEVNULL, **more):
    return run("ssh", "-F", LAB / "ssh_config", *options, host, command, stdin=stdin, **more)


def everywhere(hosts, work):
    with ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(work, hosts))


def timed(work):
    began = time.monotonic()
    work()
    return time.monotonic() - began


def wait_for(host, port):
    until = time.monotonic() + 120
    while time.monotonic() < until:
        try:
            socket.create_connection((host, port), timeout=2).close()
            return
        except OSError:
            time.sleep(0.1)
    sys.exit(f"bench: {host}:{port} does not open")


def create_offsets_topic():
    """Asks for a consumer group's coordinator until there is one, which makes Kafka create `__consumer_offsets`."""
    # FindCoordinator (key 10), version 0, without a client ID, for the group `b`.
    request = struct.pack(">hhihh", 10, 0, 1, -1, 1) + b"b"
    until = time.monotonic() + 120
    while time.monotonic() < until:
        with socket.create_connection((address(HOSTS[0]), 9092), timeout=30) as broker:
            broker.sendall(struct.pack(">i", len(request)) + request)
            _size, _request_id, error = struct.unpack(">iih", broker.makefile("rb").read(10))
        if error == 0:
            return
        time.sleep(0.2)
    sys.exit("bench: no broker coordinates consumer groups")


def plain_ssh(hosts=HOSTS, config=None, forks=32):
    """The baseline: opens a new connection to each host, up to `forks` concurrently, and does no work."""
    words = ["ssh", "-F", str(config or LAB / "ssh_config"), "-o", "ControlPath=none"]
    one = lambda host: subprocess.call([*words, host, "true"], stdin=subprocess.DEVNULL)
    with ThreadPoolExecutor(forks) as pool:
        if any(pool.map(one, hosts)):
            sys.exit("bench: ssh failed")
