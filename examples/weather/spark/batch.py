"""The job of the batch layer: for each task that the API puts into the table batch_tasks, it computes all views from the whole raw zone.

It replaces the tables in PostgreSQL and completes the task in one transaction. So readers see the old views or the new
ones, and a task that is `running` when this program looks for work was cut off, and can simply be repeated.
"""

import logging
import os
import threading
import time

import psycopg
from psycopg.types.json import Jsonb
from pyspark.sql import SparkSession

from observations import parse_observations

MAX_ATTEMPTS = 3
TIME_LIMIT_S = 30 * 60

log = logging.getLogger("batch")

# The past has one observation a day, the present thousands. Going through days gives each day the same weight.
# The city Test is where check.py sends its observations.
DAYS = """
    SELECT city, date(timestamp) AS day, avg(temperature) AS temperature, avg(humidity) AS humidity,
           avg(pressure) AS pressure, avg(wind_speed) AS wind_speed, 24 * avg(precipitation) AS rain
    FROM observations WHERE city != 'Test' GROUP BY ALL"""

# The query for each table of PostgreSQL, with the columns in the table's order.
VIEWS = {
    "weather_data": """
        SELECT id, city, date_format(timestamp, 'yyyy-MM-dd HH:mm:ss.SSSXXX'), data_origin,
               temperature, humidity, pressure, wind_speed, precipitation
        FROM observations WHERE topic = 'weather_data_v2' AND timestamp > now() - INTERVAL 2 DAYS""",
    "daily_weather": "SELECT * FROM days",
    "monthly_weather": """
        SELECT city, trunc(day, 'month'), avg(temperature), min(temperature), max(temperature), avg(humidity), sum(rain), count(*)
        FROM days GROUP BY ALL""",
}

# The answer to the task's own question: a comparison of some cities over some days.
COMPARISON = """
    SELECT city, count(*) AS days, round(avg(temperature), 1) AS temperature,
           round(min(temperature), 1) AS coldest, string(min_by(day, temperature)) AS coldest_day,
           round(max(temperature), 1) AS warmest, string(max_by(day, temperature)) AS warmest_day,
           round(sum(rain)) AS rain,
           round(try_divide(covar_pop(pressure, rain), stddev_pop(pressure) * stddev_pop(rain)), 2) AS pressure_rain_correlation
    FROM days WHERE day BETWEEN :start_date AND :end_date GROUP BY city"""


def replace_table(database, table, rows):
    """Replaces the rows of a table. Unlike TRUNCATE, DELETE does not make readers wait."""
    database.execute(f"DELETE FROM {table}")
    with database.cursor().copy(f"COPY {table} FROM STDIN") as copy:
        for row in rows:
            copy.write_row(row)


def claim_task():
    """Marks the oldest unfinished task as running and returns its ID; None if there is none."""
    with psycopg.connect(os.environ["DATABASE_URL"]) as database:
        database.execute("UPDATE batch_tasks SET state = 'failed', ended = now() WHERE state = 'running' AND attempts >= %s", [MAX_ATTEMPTS])
        task = database.execute("""
            UPDATE batch_tasks SET state = 'running', attempts = attempts + 1
            WHERE id = (SELECT min(id) FROM batch_tasks WHERE state IN ('queued', 'running')) RETURNING id""").fetchone()
    return task[0] if task else None


def run_task(spark, task_id):
    """Computes the views and the task's own result, and marks the task as done."""
    with psycopg.connect(os.environ["DATABASE_URL"]) as database:
        task = database.execute("SELECT cities, start_date, end_date FROM batch_tasks WHERE id = %s", [task_id])
        cities, start_date, end_date = task.fetchone()

    messages = spark.read.parquet(os.environ["RAW_ZONE"])
    # The raw zone has an observation twice if it was sent twice.
    observations = parse_observations(messages, "topic").dropDuplicates(["topic", "id"]).cache()
    observations.createTempView("observations")
    spark.sql(DAYS).cache().createTempView("days")

    views = {table: spark.sql(query).collect() for table, query in VIEWS.items()}
    comparison = spark.sql(COMPARISON, {"start_date": start_date, "end_date": end_date}).collect()
    result = {
        "observations": observations.count(),
        "cities": [row.asDict() for row in sorted(comparison) if not cities or row.city in cities],
    }

    with psycopg.connect(os.environ["DATABASE_URL"]) as database:
        for table, rows in views.items():
            replace_table(database, table, rows)
        database.execute("UPDATE batch_tasks SET state = 'done', result = %s, ended = now() WHERE id = %s", [Jsonb(result), task_id])


def main():
    logging.basicConfig(level=logging.INFO, format="%(levelname)s %(message)s")
    logging.getLogger("py4j").setLevel(logging.WARNING)
    while True:
        try:
            if task_id := claim_task():
                # A session for each task, so that the executor's memory is free in between.
                with SparkSession.builder.appName(f"weather-batch-{task_id}").getOrCreate() as spark:
                    time_limit = threading.Timer(TIME_LIMIT_S, spark.sparkContext.cancelAllJobs)
                    time_limit.start()
                    try:
                        run_task(spark, task_id)
                    finally:
                        time_limit.cancel()
                log.info("task %d is done", task_id)
        except Exception:
            log.exception("this attempt has failed")
        time.sleep(5)


if __name__ == "__main__":
    main()
