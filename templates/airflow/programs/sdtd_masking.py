# Written by sdtd; it is overwritten by the next deploy.
"""An Airflow plugin that masks the inventory's secrets in the logs and the rendered templates of tasks."""

import json
import os
import sys

from airflow.listeners import hookimpl
from airflow.plugins_manager import AirflowPlugin
from airflow.sdk.log import mask_secret


@hookimpl  # type: ignore[untyped-decorator]
def on_starting(component: object) -> None:
    """Runs in each task's process, since Airflow empties its list of secrets before a task."""
    for value in json.loads(os.environ["SDTD_MASKED_VALUES"]):
        mask_secret(value)


class MaskingPlugin(AirflowPlugin):  # type: ignore[misc]
    name = "sdtd_masking"
    listeners = (sys.modules[__name__],)
