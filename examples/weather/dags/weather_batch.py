"""Starts the Spark batch every night at two, through the API, and checks its result."""

import json
import time
import urllib.request
from datetime import datetime, timedelta

from airflow.sdk import Variable, dag, task
from airflow.timetables.trigger import CronTriggerTimetable


def call_api(path, body=None):
    """Returns the API's answer to a GET, or to a POST if there is a body."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{Variable.get('load_balancer')}/api{path}", data, {"Content-Type": "application/json"})
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


@dag(
    # The first run starts right after the first deploy, so that the pages have data.
    schedule=CronTriggerTimetable("0 2 * * *", timezone="UTC", run_immediately=True),
    start_date=datetime(2025, 1, 1),
    catchup=False,
    max_active_runs=1,
    default_args={"retries": 3, "retry_delay": timedelta(minutes=1), "retry_exponential_backoff": True},
    doc_md=__doc__,
)
def weather_batch_processing():
    @task(retries=30, retry_exponential_backoff=False)
    def check_stream():
        """Fails until observations come through the stream, which also fills the raw zone."""
        if not call_api("/speed/latest"):
            raise RuntimeError("no observation has arrived in the last hour: see `sdtd jobs logs stream` and `sdtd logs --only producer`")

    @task(execution_timeout=timedelta(hours=2))
    def process_batch():
        """Runs the batch to its end, and returns the ID of its task."""
        task_id = call_api("/run", {})["task_id"]
        state = "queued"
        while state in ("queued", "running"):
            time.sleep(10)
            try:
                state = call_api(f"/status/{task_id}")["state"]
            except OSError as error:
                print(f"the API does not answer at the moment: {error}")
        if state != "done":
            raise RuntimeError(f"task {task_id} has failed: see `sdtd jobs logs batch`")
        return task_id

    @task
    def validate_data(task_id):
        """Fails if the batch has found no city, or an impossible temperature."""
        cities = call_api(f"/fetch/{task_id}")["cities"]
        if not cities or any(city["coldest"] < -50 or city["warmest"] > 50 for city in cities):
            raise ValueError(f"the result is not plausible: {cities}")

    task_id = process_batch()
    check_stream() >> task_id
    validate_data(task_id)


weather_batch_processing()
