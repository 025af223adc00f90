"""What the lab's hosts and their services use: processor time, memory, and bytes written."""

import os
import re
import time
from collections import Counter
from pathlib import Path

from .lab import LAB, run
from .meter import TICK

SECTOR_BYTES = 512
# Debian's `vm.dirty_expire_centisecs`; this machine may have another.
WRITEBACK_SECONDS = 30
DAY_SECONDS = 86_400
UNIT_CGROUP = re.compile(r"/sdtd-lab/(\w+)/.*/([^/]+)\.service$", re.MULTILINE)


def flush_disk(host, mount="disk"):
    """Writes a host's dirty pages, and returns the bytes and the flushes that its disk has taken since it was made."""
    disk = LAB / "hosts" / host / mount
    run("sync", "-f", disk)
    device = os.stat(disk).st_dev
    # The fields: Documentation/block/stat.rst of Linux.
    fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
    return int(fields[6]) * SECTOR_BYTES, int(fields[15])


def list_processes():
    """Yields the host, the unit and the folder in /proc of each process in a host's service."""
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if match := UNIT_CGROUP.search((process / "cgroup").read_text()):
                yield match[1], match[2], process
        except OSError:
            continue


def read_counters(services):
    """Returns `seconds` of processor time, `bytes` written and `kib` of memory (PSS), by (counter, host, service).
    Children that have ended count for their parent. Units of other services count as `system`."""
    counters = Counter()
    for host, unit, process in list_processes():
        service = next((name for name in services if unit.startswith(name + "-")), "system")
        try:
            ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:15]
            written = re.search(r"^write_bytes: (\d+)", (process / "io").read_text(), re.MULTILINE)
            memory = re.search(r"^Pss: +(\d+)", (process / "smaps_rollup").read_text(), re.MULTILINE)
        except OSError:
            continue
        counters["seconds", host, service] += sum(map(int, ticks)) / TICK
        counters["bytes", host, service] += int(written[1])
        counters["kib", host, service] += int(memory[1]) if memory else 0
    return counters


def measure_usage(hosts, services, seconds):
    """Watches the hosts, and returns figures by (measure, host or service or "all").

    `disk` is what the disks took, with the file system's journal. `dirtied` is Linux's count for the processes: the only one by
    service, but it counts a whole folio of the page cache for each write, which can be megabytes."""
    disks = {host: flush_disk(host)[0] for host in hosts}
    before, began = read_counters(services), time.monotonic()
    for _ in range(max(1, seconds // WRITEBACK_SECONDS)):
        time.sleep(WRITEBACK_SECONDS)
        disks_now = {host: flush_disk(host)[0] for host in hosts}
    after, elapsed = read_counters(services), time.monotonic() - began

    usage = Counter()
    to_mb_a_day = DAY_SECONDS / elapsed / 1e6
    for key, value in after.items():
        counter, host, service = key
        measure, figure = {
            "seconds": ("% of a core", (value - before[key]) / elapsed * 100),
            "bytes": ("MB a day, dirtied", (value - before[key]) * to_mb_a_day),
            "kib": ("MiB of memory", value / 1024),
        }[counter]
        for owner in (host, service, "all"):
            usage[measure, owner] += figure
    for host in hosts:
        for owner in (host, "all"):
            usage["MB a day, disk", owner] += (disks_now[host] - disks[host]) * to_mb_a_day
    return usage
