import contextlib
import io
import sqlite3
from pathlib import Path

import pytest

from app_backup import dump, stage


def dump_to_memory(folder: Path) -> io.BytesIO:
    output = io.BytesIO()
    dump(str(folder), output)
    output.seek(0)
    return output


def test_a_staged_dump_reports_the_digest_of_its_source(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    files = tmp_path / "files"
    (files / "folder").mkdir(parents=True)
    (files / "folder" / "a\nb").write_text("text")
    (files / "link").symlink_to("/nowhere")

    stage(str(files), dump_to_memory(files))
    dumped, staged, end = capsys.readouterr().err.splitlines()
    assert dumped.startswith("@count 3:") and (staged, end) == (dumped, "@staged")

    (files / "folder" / "a\nb").write_text("Text")
    dump_to_memory(files)
    assert capsys.readouterr().err.strip() != dumped


def test_an_open_database_is_saved_with_the_commits_of_its_journal(tmp_path: Path) -> None:
    files = tmp_path / "files"
    files.mkdir()
    with contextlib.closing(sqlite3.connect(files / "db")) as live:
        live.executescript("pragma synchronous = off; pragma journal_mode = wal; create table t (n); insert into t values (7)")
        stage(str(files), dump_to_memory(files))

    assert [path.name for path in (tmp_path / "files.staged").iterdir()] == ["db"]
    with contextlib.closing(sqlite3.connect(tmp_path / "files.staged" / "db")) as copy:
        assert copy.execute("select n from t").fetchall() == [(7,)]
