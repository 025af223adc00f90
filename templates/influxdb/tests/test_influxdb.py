import json
import struct
import time
import zlib
from pathlib import Path

import pytest

import influxdb_backup
import influxdb_control
from backup_report import Selection
from influxdb_backup import DumpLoad, format_points, parse_seconds, quote
from influxdb_control import BEHIND, CURRENT, STARTING, DropWatch, QueryError, choose_shard_days, find_missing_points, next_state
from influxdb_files import find_damaged_files, prepare_start
from influxdb_queries import is_read_only


@pytest.mark.parametrize(("duration", "seconds"), [("0s", 0), ("1m30s", 90), ("168h0m0s", 604800)])
def test_durations_are_parsed(duration: str, seconds: int) -> None:
    assert parse_seconds(duration) == seconds


def test_points_keep_their_types_and_odd_names() -> None:
    chunk = {
        "measurement": ["db", "autogen", "a b,c"],
        "tags": {"k=": "v w", "empty": ""},
        "fields": [("n", "integer"), ("x", "float"), ("s t", "string")],
    }
    rows: list[list[object]] = [[1, 2, 2, 'say "\\'], [2, None, None, None], [3, 0, None, None]]
    assert list(format_points(chunk, rows)) == [r'a\ b\,c,k\==v\ w n=2i,x=2,s\ t="say \"\\" 1', r"a\ b\,c,k\==v\ w n=0i 3"]


@pytest.mark.parametrize(
    ("newest_points", "state"),
    [
        ({"own": 0, "a": 0, "b": 0}, CURRENT),
        ({"own": 5, "a": 5, "b": 4}, CURRENT),
        ({"own": 5, "a": 4, "b": 6}, BEHIND),
        ({"own": 0, "b": 6}, BEHIND),
        ({"own": 2**62, "b": 6}, BEHIND),
        ({"own": 0}, CURRENT),
        ({"a": 5, "b": 5}, STARTING),
    ],
)
def test_a_server_is_compared_with_reachable_peers(newest_points: dict[str, int], state: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def query(address: str, statement: str, *_: object) -> list[list[int]]:
        if address not in newest_points:
            raise QueryError(address)
        oldest = int(statement.split("time >= ")[1].split()[0]) if "time >= " in statement else 1
        newest = int(statement.split("time <= ")[1].split()[0]) if "time >= " in statement and "time <= " in statement else 2**63
        return [[newest_points[address]]] if oldest <= newest_points[address] <= newest else []

    monkeypatch.setattr(influxdb_control, "query", query)
    monkeypatch.setattr(time, "sleep", lambda _: None)
    settings = {"address": "own", "peers": ["a", "b"], "compared_database": "db", "compared_measurements": ["m"]}
    assert next_state(settings, CURRENT) == state


def test_a_surplus_in_one_series_does_not_hide_a_gap_in_another(monkeypatch: pytest.MonkeyPatch) -> None:
    def series(count: int, **tags: str) -> dict[str, object]:
        return {"name": "m", "tags": tags, "columns": ["time", "count_v"], "values": [[0, count]]}

    servers = {"own": [series(9, room="a", new=""), series(1, room="b", new="")], "peer": [series(5, room="a"), series(3, room="b")]}
    monkeypatch.setattr(influxdb_control, "query_series", lambda address, *_: servers[address])
    monkeypatch.setattr(time, "sleep", lambda _: None)
    settings = {"address": "own", "peers": ["peer"], "compared_database": "db", "compared_measurements": ["m"], "retention_days": 0}
    assert str(find_missing_points(settings)).startswith("lacks 2 values that peer has")


@pytest.mark.parametrize(("retention", "present", "days"), [(0, None, 364), (3, None, 1), (90, None, 7), (365, 364, 28), (0, 7, 7)])
def test_shards_fit_the_retention_and_never_grow(retention: int, present: int | None, days: int) -> None:
    assert choose_shard_days(retention, present) == days


def test_a_drop_counts_for_ten_minutes_or_until_a_point_is_written() -> None:
    watch = DropWatch()
    for now, dropped, written, is_fault in [(0, 0, 5, False), (1, 2, 5, True), (9000, 2, 5, True), (9001, 2, 6, False), (9002, 3, 7, True), (9003, 3, 8, True)]:
        watch.update({"pointsWrittenDropped": dropped, "pointsWrittenOK": written}, now)
        assert bool(watch.fault) == is_fault


def test_a_start_removes_the_indexes_and_begins_a_wal_segment(tmp_path: Path) -> None:
    kept = {"data/db/autogen/7/1.tsm", "wal/db/autogen/7/_00009.wal"}
    for name in [*kept, "data/db/_series/00/0000", "data/db/autogen/7/index/0/MANIFEST", "data/db/autogen/7/fields.idx.tmp"]:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("x")

    prepare_start(tmp_path)

    assert {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()} == kept | {"wal/db/autogen/7/_00010.wal"}


def test_a_changed_or_cut_tsm_file_is_damaged(tmp_path: Path) -> None:
    block = struct.pack(">I", zlib.crc32(b"values")) + b"values"
    index = struct.pack(">H3sBHqqQI", 3, b"key", 0, 1, 0, 0, 5, len(block))
    intact = b"\x16\xd1\x16\xd1\x01" + block + index + struct.pack(">Q", 5 + len(block))
    path = tmp_path / "data/db/autogen/7/1.tsm"
    path.parent.mkdir(parents=True)

    for content in [intact, intact.replace(b"values", b"valves"), intact[:-3], b""]:
        path.write_bytes(content)
        assert find_damaged_files(tmp_path) == [path] * (content != intact)


def restore(entry: object, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Returns the statements that the restore of a dump with one line runs."""
    statements = []

    def query_rows(statement: str) -> list[object]:
        statements.append(statement)
        return []

    monkeypatch.setattr(influxdb_backup, "query_rows", query_rows)
    monkeypatch.setattr(influxdb_backup, "find_damaged_shards", dict)
    load = DumpLoad(Selection())
    load.names["d"] = "d"
    load.load([json.dumps(entry)])
    return statements


@pytest.mark.parametrize(
    ("statement", "is_run"),
    [
        ("CREATE CONTINUOUS QUERY q ON d BEGIN SELECT mean(a) / 2 INTO b FROM /c/ GROUP BY time(1h) END", True),
        ("CREATE CONTINUOUS QUERY \"q;\" ON d BEGIN SELECT a - 1 INTO b FROM c WHERE t = '\\';' END", True),
        ("DROP DATABASE live", False),
        ("CREATE CONTINUOUS QUERY q ON d BEGIN … END; DROP DATABASE live", False),
        ("CREATE CONTINUOUS QUERY q ON d BEGIN … /'/ END; DROP DATABASE live --'", False),
    ],
)
def test_a_dump_runs_no_statement_but_a_continuous_query(statement: str, is_run: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    assert restore({"statement": statement}, monkeypatch) == [statement] * is_run


def test_neither_a_duration_nor_a_name_becomes_a_statement(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    assert restore({"database": "d", "policies": {"p": ["0s", "1h; DROP DATABASE live; --", True]}}, monkeypatch) == []
    assert "no valid duration" in capsys.readouterr().err
    assert quote('a"\n\\', "b") == r'"a\"\n\\"."b"'


@pytest.mark.parametrize(
    "query",
    [
        "SELECT mean(n) FROM m WHERE room =~ /^a|b$/ AND state = 'delete'; show databases;",
        """select "into" from m where note = 'a; drop it into the bin'""",
    ],
)
def test_queries_that_read_are_passed_on(query: str) -> None:
    assert is_read_only(query)


@pytest.mark.parametrize(
    "query",
    [
        "DELETE FROM m",
        "show databases;drop database d",
        "SELECT * INTO other FROM m",
        "SELECT n + 1into other FROM m",
        "/* select */ DROP DATABASE d",
        "SELECT n FROM m WHERE a =~ /'/; DROP DATABASE d; SELECT n FROM m WHERE a =~ /'/",
        "SELECT n FROM m -- '\n; DROP DATABASE d -- '",
        r"SELECT n FROM m WHERE a = '\''; DROP DATABASE d; SELECT n FROM m WHERE a = ''",
    ],
)
def test_no_change_hides_in_a_query(query: str) -> None:
    assert not is_read_only(query)
