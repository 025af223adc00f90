import pytest

from backup_report import RecordSum, report


def test_the_digest_is_the_sum_of_the_first_eight_bytes_modulo_2_to_the_64() -> None:
    """The manifests of existing backups have digests of this form."""
    total = RecordSum()
    total.add(b"\xff" * 32)
    total.add(bytes(7) + b"\x1b" * 25)
    assert str(total) == "2:1a"


def test_newline_in_a_name_cannot_inject_a_report_line(capsys: pytest.CaptureFixture[str]) -> None:
    report("count", 1, "a\n@staged")
    assert capsys.readouterr().err == "@count 1 a @staged\n"
