# Written by sdtd; it is overwritten by the next deploy.
"""The cluster's services for a notebook, connected and logged in. Each function returns an object of the service's usual library.

cluster.kafka_producer()          confluent_kafka.Producer
cluster.kafka_consumer("topic")   confluent_kafka.Consumer
cluster.kafka_admin()             confluent_kafka.admin.AdminClient
cluster.postgresql()              psycopg.Connection
cluster.cassandra()               cassandra.cluster.Session
cluster.hdfs()                    a file system of fsspec
cluster.hbase()                   happybase.Connection
cluster.spark()                   pyspark.sql.SparkSession, which computes on this host
cluster.spark(workers=True)       the same, on the cluster's workers

For other clients of Kafka there are cluster.kafka_settings() and cluster.spark_kafka_options().
"""

from __future__ import annotations

import getpass
import json
import os
import socket
import urllib.parse
import uuid
from pathlib import Path
from typing import TYPE_CHECKING, Any

# The functions import their libraries lazily: importing all of them takes ten seconds on a board.
if TYPE_CHECKING:
    import confluent_kafka
    import confluent_kafka.admin
    import psycopg

SETTINGS_FILE = Path(__file__).absolute().parent.parent / "cluster.json"


def _missing(service: str) -> LookupError:
    return LookupError(f"the cluster has no {service}: add it under `services` in the inventory, run `sdtd deploy`, and restart the kernel")


def _settings_of(service: str) -> dict[str, Any]:
    settings = json.loads(SETTINGS_FILE.read_bytes())
    if service not in settings:
        raise _missing(service)
    return settings[service]


def kafka_settings() -> dict[str, Any]:
    """Returns the brokers and the login, as settings of librdkafka."""
    kafka = _settings_of("kafka")
    settings = {"bootstrap.servers": kafka["servers"]}
    if "user" in kafka:
        settings |= {
            "security.protocol": "SASL_SSL",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": kafka["user"],
            "sasl.password": kafka["password"],
            "ssl.ca.location": kafka["ca_file"],
        }
    return settings


def spark_kafka_options() -> dict[str, str]:
    """Returns the brokers and the login, for `spark.read.format("kafka").options(**…)`."""
    kafka = _settings_of("kafka")
    options = {"kafka.bootstrap.servers": kafka["servers"]}
    if "user" in kafka:
        login = f"username={json.dumps(kafka['user'])} password={json.dumps(kafka['password'])}"
        options |= {
            "kafka.security.protocol": "SASL_SSL",
            "kafka.sasl.mechanism": "SCRAM-SHA-512",
            "kafka.sasl.jaas.config": f"org.apache.kafka.common.security.scram.ScramLoginModule required {login};",
            "kafka.ssl.truststore.type": "PEM",
            "kafka.ssl.truststore.certificates": Path(kafka["ca_file"]).read_text(encoding="ascii"),
        }
    return options


def kafka_producer() -> confluent_kafka.Producer:
    """Returns a producer that sends batches, since each costs the brokers a sync."""
    import confluent_kafka

    return confluent_kafka.Producer({**kafka_settings(), "linger.ms": 100})


def kafka_consumer(*topics: str, group: str | None = None, start: str = "earliest") -> confluent_kafka.Consumer:
    """Returns a consumer of these topics, which begins at `earliest` or `latest`. Only with a `group` does it remember its offsets."""
    import confluent_kafka

    own = {"group.id": group or f"notebook-{uuid.uuid4()}", "enable.auto.commit": group is not None, "auto.offset.reset": start}
    consumer = confluent_kafka.Consumer(kafka_settings() | own)
    if topics:
        consumer.subscribe(list(topics))
    return consumer


def kafka_admin() -> confluent_kafka.admin.AdminClient:
    """Returns a client that lists, creates and deletes topics."""
    import confluent_kafka.admin

    return confluent_kafka.admin.AdminClient(kafka_settings())


def postgresql() -> psycopg.Connection[tuple[Any, ...]]:
    """Returns a connection to the primary, as the owner of the database for applications. Each statement commits by itself."""
    import psycopg

    if "DATABASE_URL" not in os.environ:
        raise _missing("postgresql")
    # An open transaction of a forgotten notebook would block migrations and vacuuming.
    return psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def cassandra(keyspace: str | None = None) -> Any:
    """Returns a session of Cassandra's driver. It reads and writes with QUORUM, so each read has all earlier writes."""
    from cassandra.auth import PlainTextAuthProvider
    from cassandra.cluster import Cluster, ConsistencyLevel

    settings = _settings_of("cassandra")
    login = PlainTextAuthProvider("admin", settings["password"])
    session = Cluster(settings["hosts"], port=settings["port"], auth_provider=login).connect(keyspace)
    # With an execution profile instead, the driver would refuse `session.row_factory = …`, which tutorials use.
    session.default_consistency_level = ConsistencyLevel.QUORUM
    return session


def hdfs() -> Any:
    """Returns HDFS as a file system of fsspec, by the NameNode that is active now."""
    import fsspec

    settings = _settings_of("hdfs")
    errors = []
    for url in map(urllib.parse.urlsplit, settings["urls"]):
        files = fsspec.filesystem("webhdfs", host=url.hostname, port=url.port, user=settings["user"] or getpass.getuser())
        try:
            files.info("/")
            return files
        except (OSError, RuntimeError) as error:  # a host that is off, or the standby
            errors.append(f"{url.netloc}: {error}")
    raise ConnectionError("no NameNode is active; see `sdtd status`. " + "; ".join(errors))


def hbase() -> Any:
    """Returns a connection of HappyBase, to the first Thrift server that answers."""
    import happybase
    from thriftpy2.transport import TTransportException

    errors = []
    for server in _settings_of("hbase-gateway")["servers"]:
        host, port = server.rsplit(":", 1)
        try:
            # A host that is off would keep the connection waiting for as long as a scan may take.
            socket.create_connection((host, int(port)), timeout=3).close()
            return happybase.Connection(host, int(port))
        except (OSError, TTransportException) as error:
            errors.append(f"{server}: {error}")
    raise ConnectionError("no Thrift server of hbase-gateway answers; see `sdtd status`. " + "; ".join(errors))


def spark(workers: bool = False) -> Any:
    """Returns the notebook's session of Spark. It computes on this host, where it has the notebook's files and libraries, or on the `workers`."""
    master = _settings_of("spark")["master"]
    from pyspark.sql import SparkSession

    # The JVM outlives a session, and would give the next session the master of the first.
    session = SparkSession.builder.master(master if workers else "local[2]").getOrCreate()
    if workers == session.sparkContext.master.startswith("local"):
        raise RuntimeError(f"this notebook has a session on {session.sparkContext.master} already: end it with `spark.stop()` first")
    return session
