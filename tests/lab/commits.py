"""Writes rows through the load balancer on this host, each with a commit of its own.

commits.py write   records each acknowledged commit in /tmp/commits until it is ended
commits.py check   prints how many were acknowledged, how many of those are lost, and the longest pause in milliseconds

libpq takes the password from PGPASSWORD.
"""

import sys
import time

import psycopg2

RECORD = "/tmp/commits"
ADDRESS = "host=127.0.0.1 port=5000 user=postgres dbname=postgres connect_timeout=2"


def connect():
    connection = psycopg2.connect(ADDRESS)
    connection.autocommit = True
    return connection.cursor()


def write():
    connect().execute("create table if not exists commits (key bigint primary key)")
    cursor = None
    with open(RECORD, "w", buffering=1) as record:
        while True:
            key = time.time_ns()
            try:
                cursor = cursor or connect()
                cursor.execute("insert into commits values (%s)", (key,))
                record.write(f"{key} {time.time_ns()}\n")
            except psycopg2.Error:
                cursor = None
                time.sleep(0.1)
            time.sleep(0.01)


def check():
    with open(RECORD) as record:
        acknowledged = [[int(word) for word in line.split()] for line in record]
    cursor = connect()
    cursor.execute("select key from commits")
    present = {key for (key,) in cursor}
    lost = [key for key, _ in acknowledged if key not in present]
    times = [at for _, at in acknowledged]
    pause = max(later - earlier for earlier, later in zip(times, times[1:]))
    print(len(acknowledged), len(lost), pause // 1_000_000)


{"write": write, "check": check}[sys.argv[1]]()
