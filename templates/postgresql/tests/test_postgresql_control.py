import subprocess
import time
from pathlib import Path

import pytest

import postgresql_control
from postgresql_control import apply_shared_settings, drop_rejected, hand_over_primary, prepare_data_directory
from standalone import format_parameters, quote_login

IS_PRIMARY, IS_STANDBY, SWITCH = "GET /primary", "GET /replica", "POST /switchover"


@pytest.mark.parametrize(
    ("peers", "statuses", "expected"),
    [
        ("", [], []),
        ("h2 h3", [503], [IS_PRIMARY]),
        ("h2 h3", [0], [IS_PRIMARY]),
        ("h2 h3", [200, 200, 503, 200], [IS_PRIMARY, SWITCH, IS_STANDBY, IS_STANDBY]),
        ("h2 h3", [200, 412, 200, 200, 200], [IS_PRIMARY, SWITCH] * 2 + [IS_STANDBY]),
        ("h2 h3", [200, 503, 503, 200], [IS_PRIMARY, SWITCH, IS_PRIMARY, IS_STANDBY]),
    ],
    ids=["single server", "standby", "Patroni is down", "primary", "no standby is ready at first", "result is unknown"],
)
def test_a_standby_takes_over_only_from_a_primary(peers: str, statuses: list[int], expected: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    requests = []

    def ask_patroni(_server: object, method: str, path: str, _content: object = None) -> tuple[int, str]:
        requests.append(f"{method} {path}")
        return statuses.pop(0), ""

    monkeypatch.setenv("SDTD_PEERS", peers)
    monkeypatch.setattr(postgresql_control, "ask_patroni", ask_patroni)
    monkeypatch.setattr(time, "sleep", lambda _: None)
    hand_over_primary({"name": "h1"})
    assert requests == expected


def test_changed_settings_are_written_to_zookeeper_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def apply(ttl: int, exit_code: int = 0) -> tuple[bool, list[str]]:
        """Returns whether the settings are in ZooKeeper, and the input of each run of patronictl."""
        inputs = []

        def run(command: list[str], input: str, **_: object) -> subprocess.CompletedProcess[str]:
            inputs.append(input)
            return subprocess.CompletedProcess(command, exit_code, stderr="")

        monkeypatch.setattr(subprocess, "run", run)
        server = {"scope": "c", "postgresql": {"data_dir": str(tmp_path / "main")}, "bootstrap": {"dcs": {"ttl": ttl}}}
        return apply_shared_settings(server), inputs

    monkeypatch.setattr(time, "sleep", lambda _: None)
    assert apply(20) == (True, []), "Patroni creates the database with these settings"
    (tmp_path / "main").mkdir()
    (tmp_path / "main" / "PG_VERSION").touch()
    assert apply(20) == (True, [])
    assert apply(30) == (True, ['{"ttl": 30}'])
    assert apply(30) == (True, [])

    # ZooKeeper can't be reached, so the next start tries again.
    for _ in range(2):
        assert apply(40, exit_code=1) == (False, ['{"ttl": 40}'] * 3)


@pytest.mark.parametrize("control_file", [None, b"", bytes(8192)], ids=["missing", "empty", "zeroed"])
def test_a_directory_without_a_system_identifier_is_only_deleted_if_it_was_never_used(control_file: bytes | None, tmp_path: Path) -> None:
    data = tmp_path / "main"
    (data / "global").mkdir(parents=True)
    if control_file is not None:
        (data / "global" / "pg_control").write_bytes(control_file)

    (data / "postmaster.opts").touch()
    with pytest.raises(SystemExit, match="ERROR: .*pg_control is damaged"):
        prepare_data_directory(str(data))

    (data / "postmaster.opts").unlink()
    prepare_data_directory(str(data))
    assert not data.exists()


def test_a_complete_base_backup_is_kept(tmp_path: Path) -> None:
    control_file = tmp_path / "global" / "pg_control"
    control_file.parent.mkdir()
    control_file.write_bytes((7725842463532004161).to_bytes(8, "little"))
    prepare_data_directory(str(tmp_path))
    assert control_file.exists()


def test_a_rejected_parameter_keeps_its_earlier_value_if_that_is_accepted() -> None:
    parameters = {"good": "new", "changed": "bad", "added": "bad", "always": "bad"}
    earlier = {"good": "old", "changed": "old", "always": "bad", "removed": "old"}
    drop_rejected(parameters, earlier, lambda _, value: "no" if value == "bad" else None)
    assert parameters == {"good": "new", "changed": "old"}


def test_own_parameters_override_shared_ones_and_are_quoted() -> None:
    shared = {"dcs": {"postgresql": {"parameters": {"a": 1, "b": "it's \\"}}}}
    lines = format_parameters({"scope": "c", "bootstrap": shared, "postgresql": {"listen": "0.0.0.0:5432", "parameters": {"a": 2}}})
    assert lines[2:6] == ["a = '2'", "b = 'it''s \\\\'", "listen_addresses = '0.0.0.0'", "port = '5432'"]


def test_a_password_cannot_inject_sql() -> None:
    assert quote_login({"username": "me", "password": "'\né"}) == ("me", "E'\\x27\\x0a\\xc3\\xa9'")
