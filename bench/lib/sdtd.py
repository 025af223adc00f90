"""The program under test."""

import json
import os
from pathlib import Path

from .lab import HOSTS, LAB, ROOT, address, run
from .meter import Seen


def services(servers=3, brokers=5, requests=400):
    return (f"services:\n  zookeeper: {{ servers: {servers} }}\n"
            f"  kafka: {{ brokers: {brokers}, config: {{ queued.max.requests: {requests} }} }}\n")


def build():
    built = run("cargo", "build", "--release", "--message-format=json", "-q", cwd=ROOT)
    lines = (json.loads(l) for l in built.stdout.decode().splitlines() if l.startswith("{"))
    return [l["executable"] for l in lines if l.get("executable") and l["target"]["name"] == "sdtd"][-1]


def events_of(text):
    """Parses the events of a run from its output."""
    return [json.loads(line) for line in text.splitlines() if line.startswith("{")]


def phases(text):
    """How long each part of a run took, by its own events, in milliseconds."""
    events = events_of(text)
    marks = [("connect", 0)] + [(e["name"], e["at_ms"]) for e in events if e["event"] == "phase"]
    marks.append(("end", events[-1]["at_ms"]))
    return {a: later - at for (a, at), (_, later) in zip(marks, marks[1:])}


class Sdtd:
    """Runs sdtd in a home directory of its own. Packages are built once and cached, unless no other run can use them."""

    def __init__(self, binary, home, group, keeps=True):
        self.binary, self.home, self.group = binary, home, group
        if keeps:
            cache = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "sdtd"
            cache.mkdir(parents=True, exist_ok=True)
            (home / "cache").symlink_to(cache)
        self.inventory = self.write("inventory.yaml")

    def write(self, name, hosts=HOSTS, services=services(), config=None, ssh="", memory="1G"):
        lines = "\n".join(f"  {h}: {{ address: {address(h)}, memory: {memory} }}" for h in hosts)
        path = self.home / name
        path.write_text(f"cluster: bench\nssh: {{ config: {config or LAB / 'ssh_config'}{ssh} }}\nhosts:\n{lines}\n{services}")
        return path

    def environment(self):
        return {**os.environ, "SDTD_HOME": str(self.home)}

    def __call__(self, *words, keep=False):
        return Seen(self.group, [self.binary, *words], env=self.environment(), cwd=self.home, keep=keep)

    def deploy(self, inventory=None, keep=False):
        return self("deploy", inventory or self.inventory, "--yes", "--json", keep=keep)

    def no_op(self, inventory=None, keep=False):
        seen = self.deploy(inventory, keep)
        assert "no change" in seen.text, seen.text
        return seen

    def plan(self):
        """Returns the plan of a first deploy, from which the other tools take their packages. `archives` has the cache's files by SHA-256."""
        saved = self.home / "plan.json"
        self("plan", self.inventory, "--out", saved)
        records = (self.home / "cache/packages").glob("*.json")
        archives = {json.loads(record.read_text())["sha256"]: record.with_suffix("") for record in records}
        return {**json.loads(saved.read_text()), "archives": archives}
