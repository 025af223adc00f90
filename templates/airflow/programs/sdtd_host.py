# Written by sdtd; it is overwritten by the next deploy.
"""Airflow's `core.hostname_callable`."""

import json
from pathlib import Path


def address() -> str:
    """Returns the address at which the API servers fetch the logs of this host's tasks."""
    return str(json.loads((Path(__file__).parents[1] / "host.json").read_bytes())["address"])
