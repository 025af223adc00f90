# Written by sdtd; it is overwritten by the next deploy.
"""The lines by which a backup hook reports to sdtd (docs/extend/backups.md)."""

import sys


class RecordSum:
    """Counts records, and sums their hashes. The digest does not depend on the order of the records."""

    def __init__(self) -> None:
        self.count = 0
        self.total = 0

    def add(self, sha256: bytes) -> None:
        """Adds a record by its SHA-256."""
        self.count += 1
        self.total += int.from_bytes(sha256[:8], "big")

    def __str__(self) -> str:
        return f"{self.count}:{self.total % 2**64:x}"


def report(keyword: str, *words: object) -> None:
    """Prints `@KEYWORD WORD…` on a single line."""
    print(" ".join(["@" + keyword, *map(str, words)]).replace("\n", " "), file=sys.stderr)
