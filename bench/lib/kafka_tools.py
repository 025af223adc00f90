"""What a user would do with Kafka's own scripts, on a broker's host."""

import json
import time

from . import lab

HOST = lab.HOSTS[0]
BOOTSTRAP = f"{lab.address(HOST)}:9092"


def run_tool(name: str, arguments: str) -> str:
    return lab.ssh(HOST, f"/opt/kafka/bin/kafka-{name}.sh --bootstrap-server {BOOTSTRAP} {arguments}").stdout.decode()


def write_file(path: str, content: bytes) -> None:
    lab.ssh(HOST, f"cat >{path}", stdin=None, input=content)


def fetch_metadata() -> dict:
    return json.loads(lab.run("kcat", "-q", "-b", BOOTSTRAP, "-L", "-J").stdout)


def list_broker_ids() -> list[int]:
    return sorted(broker["id"] for broker in fetch_metadata()["brokers"])


def set_brokers(action: str, hosts: list[str], expected: int) -> None:
    """Starts or stops the brokers of these hosts, and waits until the cluster lists `expected` brokers."""
    lab.everywhere(hosts, lambda host: lab.ssh(host, f"sudo systemctl {action} kafka-broker"))
    deadline = time.monotonic() + 300
    while len(list_broker_ids()) != expected:
        assert time.monotonic() < deadline, f"the cluster does not get {expected} brokers"
        time.sleep(0.5)


def reassign(brokers: list[int], throttle: int | None) -> None:
    """Spreads all topics over these brokers by the script's own proposal, and waits for the end."""
    topics = [{"topic": topic["topic"]} for topic in fetch_metadata()["topics"]]
    write_file("/tmp/topics.json", json.dumps({"version": 1, "topics": topics}).encode())
    ids = ",".join(map(str, brokers))
    proposal = run_tool("reassign-partitions", f"--generate --topics-to-move-json-file /tmp/topics.json --broker-list {ids}")
    write_file("/tmp/moves.json", proposal.strip().splitlines()[-1].encode())

    moves = "--reassignment-json-file /tmp/moves.json"
    run_tool("reassign-partitions", f"--execute {moves}" + (f" --throttle {throttle}" if throttle else ""))
    # Polling with the script would start a JVM each time, and slow the brokers down.
    wanted = {(move["topic"], move["partition"]): set(move["replicas"]) for move in json.loads(proposal.strip().splitlines()[-1])["partitions"]}
    while list_in_sync_replicas() != wanted:
        time.sleep(1)
    # This also removes the throttle.
    while "still in progress" in run_tool("reassign-partitions", f"--verify {moves}"):
        pass


def list_in_sync_replicas() -> dict[tuple[str, int], set[int]]:
    return {(topic["topic"], partition["partition"]): {replica["id"] for replica in partition["isrs"]}
            for topic in fetch_metadata()["topics"] for partition in topic["partitions"]}
