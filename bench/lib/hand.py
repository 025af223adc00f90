"""The same three packages, files and services, by ssh, tar and systemctl, as a person would script it."""

import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor

from .lab import HOSTS, KEEPERS, LAB, address, everywhere, ssh, wait_for

CONFIG = "/etc/kafka /etc/zookeeper /etc/systemd/system /var/lib/zookeeper/server/myid /var/lib/sdtd/bench/units"
FOLDERS = "/var/log/kafka /var/lib/kafka/tmp /var/lib/kafka/broker /var/log/zookeeper /var/lib/zookeeper/tmp /var/lib/zookeeper/server"


def packages(plan):
    """Returns the packages to upload, by name: the local file, and the plan's step that unpacks it."""
    found, files = {}, plan["archives"]
    for wave in plan["plan"]["waves"]:
        for batch in wave["batches"]:
            for step in batch["steps"]:
                # Only sdtd's own tools need the compiler ecj.
                if step["do"] == "package" and step["name"] != "ecj":
                    found.setdefault(step["name"], (files[step["sha256"]], step))
    return found


class ByHand:
    def __init__(self, plan):
        self.packages = packages(plan)
        self.config = {}

    def take_config(self):
        """Saves the configuration files that a deploy wrote, since generating them is not measured."""
        for host in HOSTS:
            there = f"sudo sh -c 'tar -C / -czf - $(ls -d {CONFIG} 2>/dev/null)'"
            done = subprocess.run(["ssh", "-F", LAB / "ssh_config", host, there],
                                  stdin=subprocess.DEVNULL, capture_output=True, timeout=60)
            self.config[host] = done.stdout

    def __call__(self):
        with tempfile.TemporaryDirectory(prefix="bench-") as sockets:
            keep = ["-o", "ControlMaster=auto", "-o", f"ControlPath={sockets}/%h", "-o", "ControlPersist=30"]
            everywhere(HOSTS, lambda host: self.prepare(host, keep))
            streams = [(host, name) for host in HOSTS for name in self.packages
                       if name != "zookeeper" or host in KEEPERS]
            with ThreadPoolExecutor(len(streams)) as pool:
                list(pool.map(lambda s: self.stream(*s, keep), streams))
            everywhere(HOSTS, lambda host: self.link(host, keep))
            self.start(KEEPERS, "zookeeper-server", 2181, keep)
            self.start(HOSTS, "kafka-broker", 9092, keep)
            everywhere(HOSTS, lambda host: ssh(host, "true", *keep, "-O", "exit", check=False))

    def prepare(self, host, keep):
        with tempfile.TemporaryFile() as file:
            file.write(self.config[host])
            file.seek(0)
            users = "for u in kafka zookeeper; do useradd -r -U -d /nonexistent -s /usr/sbin/nologin $u; done"
            stores = " ".join(what["store"] for _, what in self.packages.values())
            # New ZooKeeper servers need the marker `initialize`, which a deploy writes too.
            text = (f"{users}; mkdir -p {stores} {FOLDERS}; tar -xzf - -C /; touch /var/lib/zookeeper/server/initialize; "
                    "chown -R kafka: /var/log/kafka /var/lib/kafka; chown -R zookeeper: /var/log/zookeeper /var/lib/zookeeper")
            ssh(host, f"sudo sh -c '{text}'", *keep, stdin=file)

    def stream(self, host, name, keep):
        path, what = self.packages[name]
        unpack = "-xz" if what["gzip"] else "-x"
        command = f"sudo tar {unpack} --no-same-owner --strip-components={what['strip']} -C {what['store']} -f -"
        with open(path, "rb") as file:
            ssh(host, command, *keep, stdin=file)

    def link(self, host, keep):
        links = "; ".join(f"ln -sfn {what['store']} /opt/{name}" for name, (_, what) in self.packages.items())
        ssh(host, f"sudo sh -c '{links}; systemctl daemon-reload'", *keep)

    def start(self, hosts, unit, port, keep):
        everywhere(hosts, lambda host: ssh(host, f"sudo systemctl enable --now -q {unit}", *keep))
        everywhere(hosts, lambda host: wait_for(address(host), port))


def restart_one_by_one():
    """The baseline of a rolling restart: restarts each of five brokers, and waits until its port is open."""
    for host in HOSTS:
        ssh(host, "sudo systemctl restart kafka-broker")
        wait_for(address(host), 9092)


def wait_for_class_archives():
    """Each JVM builds its CDS archive a minute after its first start. Nothing is measured meanwhile, as most changes come later."""
    busy = "grep -qs 'start-jav[a]' /proc/[0-9]*/cmdline"
    everywhere(HOSTS, lambda host: ssh(host, f"while {busy}; do sleep 2; done"))


def remove_class_archives():
    everywhere(HOSTS, lambda host: ssh(host, "sudo sh -c 'rm -f /var/lib/kafka/tmp/*.jsa'"))
