"""Runs cqlsh from its wheels, or from the files of Cassandra's archive: start_cqlsh.py LIBRARIES SERVER_VERSION ARGUMENT…"""

import importlib
import sys
from pathlib import Path
from typing import Any


def default_to_quorum(cqlsh: Any) -> None:
    """cqlsh has no option for its first consistency level, ONE, with which a read can miss an acknowledged write."""
    initialize = cqlsh.Shell.__init__

    def initialize_with_quorum(shell: Any, *arguments: Any, **options: Any) -> None:
        initialize(shell, *arguments, **options)
        shell.consistency_level = cqlsh.cassandra.ConsistencyLevel.QUORUM

    cqlsh.Shell.__init__ = initialize_with_quorum


def main() -> None:
    libraries, server_version, *arguments = sys.argv[1:]
    if not Path(libraries).is_dir():
        sys.exit("cqlsh is not installed on this host yet; `sdtd deploy` installs it")
    sys.path.insert(0, libraries)
    for archive in Path(libraries).glob("*.zip"):
        # As upstream's bin/cqlsh.py: the driver is in a folder inside its zip file.
        sys.path += [str(archive), str(archive / archive.stem.replace("-internal-only", ""))]

    # cqlsh warns on standard output of any patch release but the one that it was built for.
    vars(importlib.import_module("cqlshlib.serverversion"))["version"] = server_version
    cqlsh = importlib.import_module("cqlshlib.cqlshmain")
    default_to_quorum(cqlsh)
    cqlsh.main(arguments, "")


if __name__ == "__main__":
    main()
