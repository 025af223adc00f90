import datetime

import pytest

from launcher import expand_variables, has_established_connection, next_run


def list_runs(schedule: str, start: str, count: int) -> list[str]:
    """Returns the next runs in Paris after a time, all in UTC."""
    now, runs = datetime.datetime.fromisoformat(start + "+00:00").timestamp(), []
    for _ in range(count):
        now = next_run(schedule, "Europe/Paris", now).timestamp()
        runs.append(datetime.datetime.fromtimestamp(now, datetime.timezone.utc).strftime("%d %H:%M"))
    return runs


def test_time_skipped_by_dst_runs_an_hour_later() -> None:
    assert list_runs("30 2 * * *", "2026-03-27 12:00", 3) == ["28 01:30", "29 01:30", "30 00:30"]


def test_time_repeated_by_dst_runs_once() -> None:
    assert list_runs("30 2 * * *", "2026-10-24 12:00", 2) == ["25 00:30", "26 01:30"]


@pytest.mark.parametrize(
    ("text", "expanded"),
    [("${PORT}", "80"), ("${PORT:-1}", "80"), ("${OTHER:-1}", "1"), ("${OTHER}", "${OTHER}"), ("${kafka.bootstrap}", "${kafka.bootstrap}")],
)
def test_only_known_variables_and_defaults_are_expanded(text: str, expanded: str) -> None:
    assert expand_variables(text, {"PORT": "80"}) == expanded


@pytest.mark.parametrize(
    ("address", "port", "is_open"),
    [("127.0.0.2", 80, True), ("0.0.0.0", 80, True), ("127.0.0.3", 80, False), ("0.0.0.0", 81, False), ("0.0.0.0", 4096, False)],
)
def test_open_requests_are_established_connections_to_the_own_port(address: str, port: int, is_open: bool) -> None:
    table = ["sl local_address rem_address st", "0: 0200007F:0050 0100007F:1000 01", "1: 00000000:0051 00000000:0000 0A"]
    assert has_established_connection(table, address, port) == is_open
