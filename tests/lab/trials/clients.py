"""An independent writer and reader for each service, by the service's usual client library or by its HTTP interface.

clients.py write SERVICE ROUND   writes numbers until it is killed, and prints each one that was acknowledged
clients.py read SERVICE ROUND    prints the numbers that the service has; if it has several copies, those that all have

Each round has numbers of its own, and where a client can create one, its own topic, table or shard.
"""

import base64
import http.cookiejar
import itertools
import json
import os
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

HOSTS = [os.environ["FIRST_HOST"], "10.77.0.2", "10.77.0.3"]
# The trials break the first host, so clients that know a single address use the last one.
BALANCER = HOSTS[-1]
FLOATING_ADDRESS = "10.77.0.100"
TIMEOUT = 10

ACTION, SERVICE, ROUND = sys.argv[1], sys.argv[2], int(sys.argv[3])
NAME = f"round{ROUND}"
COOKIES = http.cookiejar.CookieJar()
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(COOKIES))


def request(url, body=None, method=None, timeout=TIMEOUT, **headers):
    if isinstance(body, dict):
        body, headers = json.dumps(body).encode(), {"Content_Type": "application/json", **headers}
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    with OPENER.open(urllib.request.Request(url, body, headers, method=method), timeout=timeout) as response:
        return response.read()


def fetch_secret(service, name):
    return subprocess.run(["sdtd", "secret", service, name], capture_output=True, text=True, check=True).stdout.strip()


class Client:
    pause = 0.1

    def create(self):
        """Creates the round's topic or table. It is called until it succeeds."""


class Kafka(Client):
    topic = NAME
    settings = {"bootstrap.servers": ",".join(HOSTS), "log_level": 0}

    def __init__(self):
        import confluent_kafka

        self.kafka = confluent_kafka
        self.producer = confluent_kafka.Producer({**self.settings, "enable.idempotence": True, "message.timeout.ms": 1000 * TIMEOUT, "linger.ms": 0})

    def create(self):
        from confluent_kafka.admin import AdminClient, NewTopic

        admin = AdminClient(self.settings)
        if self.topic not in admin.list_topics(timeout=TIMEOUT).topics:
            admin.create_topics([NewTopic(self.topic, 3, 3)])[self.topic].result()

    def encode(self, number):
        return str(number)

    def write(self, number):
        errors = []
        self.producer.produce(self.topic, self.encode(number), on_delivery=lambda error, _: errors.append(error))
        self.producer.flush()
        if errors != [None]:
            raise OSError(errors)

    def read(self, topic=NAME):
        consumer = self.kafka.Consumer({**self.settings, "group.id": "trial", "enable.partition.eof": True, "enable.auto.commit": False})
        left = len(consumer.list_topics(topic, timeout=TIMEOUT).topics[topic].partitions)
        consumer.assign([self.kafka.TopicPartition(topic, index, self.kafka.OFFSET_BEGINNING) for index in range(left)])
        while left:
            message = consumer.poll(TIMEOUT)
            if not message.error():
                yield int(message.value().split(b",")[0])
            elif message.error().code() == self.kafka.KafkaError._PARTITION_EOF:
                left -= 1


class Job(Kafka):
    topic = f"to-{SERVICE}"

    def read(self):
        return super().read(f"from-{SERVICE}")


class PostgreSQL(Client):
    def __init__(self):
        self.password = fetch_secret("postgresql", "database_password")

    def execute(self, statement, host=BALANCER, port=5000):
        import psycopg

        login = {"user": "app", "dbname": "app", "password": self.password, "connect_timeout": 5, "tcp_user_timeout": 1000 * TIMEOUT}
        with psycopg.connect(host=host, port=port, **login) as database:
            cursor = database.execute(statement)
            return [number for (number,) in cursor] if cursor.description else None

    def create(self):
        self.execute(f"create table if not exists {NAME} (n int)")

    def write(self, number):
        self.execute(f"insert into {NAME} values ({number})")

    def read(self):
        return set.intersection(*(set(self.execute(f"select n from {NAME}", host, 5432)) for host in HOSTS[:2]))


class Connect(Kafka):
    topic = "rows"

    def encode(self, number):
        return json.dumps({"n": number})

    def read(self):
        return PostgreSQL().execute("select n from rows")


def query_influxdb(servers, database, measurement):
    parameters = urllib.parse.urlencode({"db": database, "q": f"SELECT n FROM {measurement}"})
    results = (json.loads(request(f"http://{server}/query?{parameters}"))["results"][0] for server in servers)
    return set.intersection(*({int(row[1]) for series in result.get("series", []) for row in series["values"]} for result in results))


class Telegraf(Connect):
    topic = "events"

    def read(self):
        return query_influxdb([f"{BALANCER}:8186", *(f"{host}:8086" for host in HOSTS[:2])], "seen", self.topic)


class InfluxDB(Telegraf):
    """Each round has a shard of its own, and each point a new value of its tag."""

    topic = "readings"

    def encode(self, number):
        return json.dumps({"n": number, "sensor": number, "at": f"{1980 + 2 * ROUND}-06-01T00:00:00Z"})


class LoneInfluxDB(Client):
    pause = 0.02

    def write(self, number):
        request(f"http://{HOSTS[0]}:8086/write?db=seen&precision=h", f"readings,sensor={number} n={number} {20_000 * ROUND}".encode())

    def read(self):
        return query_influxdb([f"{HOSTS[0]}:8086"], "seen", "readings")


class ZooKeeper(Client):
    client = None

    def connect(self, hosts):
        from kazoo.client import KazooClient

        client = KazooClient(",".join(hosts))
        client.start(TIMEOUT)
        return client

    def create(self):
        self.client = self.connect(HOSTS)
        self.client.ensure_path(NAME)

    def write(self, number):
        self.client.create_async(f"{NAME}/{number}").get(timeout=TIMEOUT)

    def read(self):
        return set.intersection(*(set(map(int, self.connect([host]).get_children(NAME))) for host in HOSTS))


class Cassandra(Client):
    def connect(self):
        from cassandra import ConsistencyLevel
        from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile

        profile = ExecutionProfile(consistency_level=ConsistencyLevel.QUORUM)
        return Cluster(HOSTS, execution_profiles={EXEC_PROFILE_DEFAULT: profile}).connect("trial")

    def create(self):
        self.session = self.connect()
        self.session.execute(f"create table if not exists {NAME} (n int primary key)")

    def write(self, number):
        self.session.execute(f"insert into {NAME} (n) values ({number})")

    def read(self):
        return (row.n for row in self.connect().execute(f"select n from {NAME}"))


class Hdfs(Client):
    pause = 1
    folder = f"http://{BALANCER}:19870/webhdfs/v1/{NAME}"

    def write(self, number):
        location = json.loads(request(f"{self.folder}/{number}?op=CREATE&noredirect=true&user.name=hdfs", b"", "PUT"))["Location"]
        request(location, str(number).encode(), "PUT")

    def read(self):
        for entry in json.loads(request(f"{self.folder}?op=LISTSTATUS&user.name=hdfs"))["FileStatuses"]["FileStatus"]:
            if entry["length"]:
                yield int(request(f"{self.folder}/{entry['pathSuffix']}?op=OPEN&user.name=hdfs"))


class HBase(Client):
    """Goes through the REST servers, and turns to the next one after a failure. They retry while a region moves."""

    servers = itertools.cycle([HOSTS[0], HOSTS[2]])
    server = next(servers)

    def request(self, path, *arguments, **headers):
        try:
            return request(f"http://{self.server}:16080/{SERVICE}-{NAME}/{path}", *arguments, timeout=60, Accept="application/json", **headers)
        except OSError:
            self.server = next(self.servers)
            raise

    def create(self):
        self.request("schema", {"ColumnSchema": [{"name": "f"}]}, "PUT")

    def write(self, number):
        self.request(f"r{number}/f:n", b"x", "PUT", Content_Type="application/octet-stream")

    def read(self):
        return (int(base64.b64decode(row["key"])[1:]) for row in json.loads(self.request("r*"))["Row"])


class Airflow(Client):
    """A number is a run of the DAG `trial`. It counts as stored once that run has succeeded."""

    pause = 15
    base = f"http://{BALANCER}:19180"

    def __init__(self):
        self.login = {"username": "admin", "password": fetch_secret("airflow", "password")}

    def request_runs(self, query="", body=None):
        token = json.loads(request(f"{self.base}/auth/token", self.login))["access_token"]
        return json.loads(request(f"{self.base}/api/v2/dags/trial/dagRuns{query}", body, Authorization=f"Bearer {token}"))

    def write(self, number):
        self.request_runs(body={"dag_run_id": str(number), "logical_date": None})

    def read(self):
        return (int(run["dag_run_id"]) for run in self.request_runs("?state=success&limit=100&order_by=-id")["dag_runs"])


class Jupyter(Client):
    pause = 1
    base = f"http://{HOSTS[0]}:8888"

    def request(self, path, *arguments):
        return request(self.base + path, *arguments, X_XSRFToken=next(cookie.value for cookie in COOKIES if cookie.name == "_xsrf"))

    def create(self):
        request(f"{self.base}/login")
        self.request("/login", urllib.parse.urlencode({"password": fetch_secret("jupyter", "password")}).encode())

    def write(self, number):
        self.request(f"/api/contents/{number}.txt", {"type": "file", "format": "text", "content": str(number)}, "PUT")

    def read(self):
        self.create()
        files = json.loads(self.request("/api/contents"))["content"]
        return (int(file["name"].removesuffix(".txt")) for file in files if file["name"].endswith(".txt") and file["size"])


class App(Client):
    """Goes through the floating address and the load balancer. Each instance has the numbers that it got."""

    pause = 0.3

    def write(self, number):
        request(f"http://{FLOATING_ADDRESS}/{SERVICE}", f"{number}\n".encode())

    def read(self):
        request(f"http://{FLOATING_ADDRESS}/up")
        return (int(line) for host in HOSTS[:2] for line in request(f"http://{host}:8000/{SERVICE}").split())


class Dashboard(Client):
    """It stores nothing, so a number counts as written and as stored while it serves its metrics."""

    pause = 1

    def __init__(self):
        self.login = "Basic " + base64.b64encode(f"admin:{fetch_secret('dashboard', 'password')}".encode()).decode()

    def write(self, number):
        assert b"sdtd_" in request(f"http://{BALANCER}:7380/metrics", Authorization=self.login)

    def read(self):
        self.write(0)
        return range(ROUND * 100_000, ROUND * 100_000 + 10_000)


CLIENTS = {
    "airflow": Airflow, "cassandra": Cassandra, "connect": Connect, "dashboard": Dashboard, "flink": Job, "haproxy": App,
    "hbase": HBase, "hbase-gateway": HBase, "hdfs": Hdfs, "influxdb": InfluxDB, "jupyter": Jupyter, "kafka": Kafka,
    "keepalived": App, "lone-influxdb": LoneInfluxDB, "postgresql": PostgreSQL, "spark": Job, "telegraf": Telegraf, "web": App,
    "zookeeper": ZooKeeper,
}


def has_succeeded(step, *arguments):
    try:
        step(*arguments)
        return True
    except Exception as error:
        print(time.strftime("%T"), repr(error)[:200], file=sys.stderr, flush=True)
        time.sleep(1)
        return False


client = CLIENTS[SERVICE]()
if ACTION == "read":
    print(*client.read(), sep="\n")
else:
    while not has_succeeded(client.create):
        pass
    for number in range(ROUND * 100_000, (ROUND + 1) * 100_000):
        if has_succeeded(client.write, number):
            print(number, flush=True)
            time.sleep(client.pause)
