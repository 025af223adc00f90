import contextlib
import errno
import io
import sqlite3
from pathlib import Path
from typing import IO, Any

import pytest

from folder_backup import dump, list_runs, restore_runs, rewind, stage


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


def test_unreadable_file_is_reported_and_the_dump_continues(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ["bad", "good"]:
        (tmp_path / name).write_text(name)

    def open_unless_bad(path: str, mode: str) -> IO[Any]:
        if path.endswith("bad"):
            raise OSError(errno.EIO, "Input/output error", path)
        return open(path, mode)

    monkeypatch.setattr("folder_backup.open", open_unless_bad, raising=False)
    dump_to_memory(tmp_path)
    failure, count = capsys.readouterr().err.splitlines()
    assert failure == f"@failed {tmp_path}/bad can't be read: Input/output error" and count.startswith("@count 1:")


def test_rewind_deletes_only_markers_newer_than_the_backup_even_on_a_new_host(tmp_path: Path) -> None:
    files = tmp_path / "files"
    files.mkdir()
    output = io.BytesIO()
    dump(str(files), output, {"done-before": 100.0})
    output.seek(0)
    for name in ["done-before", "done-after"]:
        (tmp_path / name).touch()

    restore_runs(str(tmp_path), stage(str(files), output))
    rewind(str(tmp_path), 200)
    assert list_runs(str(tmp_path)) == {"done-before": 100.0}
