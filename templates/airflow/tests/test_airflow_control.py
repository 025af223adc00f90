import os
from pathlib import Path

import pytest

from airflow_control import build_environment, copy_dags, delete_old_logs, list_masked_values, summarize_error


def deploy_dags(root: Path, version: str, *names: str) -> list[str]:
    """Copies a version of the DAGs, and returns all paths in the host's copy."""
    for name in names:
        (root / version / name).parent.mkdir(parents=True, exist_ok=True)
        (root / version / name).write_text(version)
    (root / "source").write_text(f"{root / version}\n")
    copy_dags(root, root / "source")
    return sorted(str(path.relative_to(root / "dags")) for path in (root / "dags").rglob("*"))


def test_the_copy_of_the_dags_follows_each_deploy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "sync", lambda: None)
    assert deploy_dags(tmp_path, "v1", "a.py", "lib/b.py") == ["a.py", "lib", "lib/b.py"]
    assert deploy_dags(tmp_path, "v2", "a.py", "lib") == ["a.py", "lib"]
    assert (tmp_path / "dags" / "a.py").read_text() == "v2"

    with pytest.raises(SystemExit, match="the DAGs are missing"):
        deploy_dags(tmp_path, "v3")
    assert (tmp_path / "dags" / "a.py").exists()


def test_the_database_url_escapes_the_password_and_lists_all_servers() -> None:
    database = {"user": "airflow", "password": "a/b@c", "dbname": "airflow", "host": "pi1,pi2"}
    host = {"data": "/data", "libraries": "/lib", "requirements": "", "tmp": "/tmp", "variables": {}, "secret_values": []}
    environment = build_environment({"database": database, "config": {}, "secret_key": "k", "connection": {}, "load_balancer": "", **host})
    assert environment["AIRFLOW__DATABASE__SQL_ALCHEMY_CONN"] == "postgresql+psycopg://airflow:a%2Fb%40c@/airflow?host=pi1,pi2"
    assert environment["AIRFLOW__API__SECRET_KEY"] != environment["AIRFLOW__API_AUTH__JWT_SECRET"]


def test_long_lines_of_secrets_and_passwords_in_urls_are_masked() -> None:
    variables = {"URL": "postgresql://app:generated@pi1:5432/app", "PAGE": "http://pi1:8080/a@b"}
    settings = {"secret_values": ["first line\nshort\nthird line"], "variables": variables}
    assert list_masked_values(settings) == ["first line", "third line", "generated"]


def test_only_an_error_of_airflow_2_gets_a_cure() -> None:
    assert summarize_error("Traceback\nTypeError: unexpected keyword argument 'schedule_interval'\n").endswith("instead of `schedule_interval=`)")
    assert summarize_error("Traceback\n    DAG(**{'concurrency': x})\nNameError: x\n") == "NameError: x"


def test_old_logs_are_deleted_with_their_folders(tmp_path: Path) -> None:
    for name in ["dag/old-run/1.log", "dag/long-run/1.log"]:
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    for name in ["dag", "dag/old-run", "dag/old-run/1.log", "dag/long-run"]:
        os.utime(tmp_path / name, (0, 0))

    delete_old_logs(tmp_path, oldest=100)
    assert sorted(str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*")) == ["dag", "dag/long-run", "dag/long-run/1.log"]
