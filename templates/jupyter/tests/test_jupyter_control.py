from pathlib import Path

from jupyter_control import replace_sample, select_cells


def test_a_cell_needs_all_services_of_its_tags() -> None:
    cells = [{"metadata": metadata} for metadata in ({}, {"tags": ["kafka"]}, {"tags": ["kafka", "spark"]})]
    assert select_cells({"cells": cells}, {"kafka", "hdfs"})["cells"] == cells[:2]


def test_a_sample_is_updated_until_the_user_changes_it(tmp_path: Path) -> None:
    for name in ["files", "tmp"]:
        (tmp_path / name).mkdir()
    file = tmp_path / "files" / "a"
    replace_sample(tmp_path, "a", b"first")
    replace_sample(tmp_path, "a", b"second")
    assert file.read_bytes() == b"second"

    file.write_bytes(b"mine")
    replace_sample(tmp_path, "a", b"third")
    assert file.read_bytes() == b"mine"


def test_a_sample_that_a_power_cut_emptied_is_written_again(tmp_path: Path) -> None:
    for name in ["files", "tmp"]:
        (tmp_path / name).mkdir()
    file = tmp_path / "files" / "a"
    replace_sample(tmp_path, "a", b"first")

    file.write_bytes(b"")
    replace_sample(tmp_path, "a", b"first")
    assert file.read_bytes() == b"first"
