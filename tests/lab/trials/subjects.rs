//! The rows of the table: what each service supplies to the trials.

/// A service under trial. `clients.py` has its writer and reader.
#[derive(Clone, Copy)]
pub struct Subject {
    /// The service's name in the inventory.
    pub service: &'static str,
    /// The row's title in the table.
    pub title: &'static str,
    /// The name of the writer and reader in `clients.py`.
    pub client: &'static str,
    /// The role whose member on the first host is frozen or damaged.
    pub role: &'static str,
    /// Services of the same wave are frozen or stalled together. A service must not hide the fault
    /// of another one in its wave.
    pub wave: u8,
    /// How many acknowledged writes a power cut may cost, which `status` must then say.
    pub max_lost: usize,
    /// Why clients can't go on without the first host; `None` if they can.
    pub single: Option<&'static str>,
    /// A script that damages the member's data, or why there are none.
    pub damage: Result<&'static str, &'static str>,
    /// How data stop flowing while all processes live, or why none flow.
    pub stall: Result<Stall, &'static str>,
    /// The role's members as the stack's inventory has them, or why the service makes no journey.
    pub members: Result<&'static str, &'static str>,
    /// Whether no write fails while members restart, join and leave.
    pub hides_changes: bool,
    /// For how long writes may pause in the journey, on a machine that does nothing else.
    pub max_pause_ms: Option<u64>,
    /// Whether each number is stored once, also after faults.
    pub is_exactly_once: bool,
}

/// A fault that stops a service's data.
#[derive(Clone, Copy)]
pub enum Stall {
    /// All hosts drop the outgoing packets that match this expression of nftables.
    Drop(&'static str),
    /// Scripts on the operator's machine that begin and end the fault.
    Scripts(&'static str, &'static str),
}

const fn subject(service: &'static str, title: &'static str, role: &'static str) -> Subject {
    Subject {
        service,
        title,
        client: service,
        role,
        wave: 0,
        max_lost: 0,
        single: None,
        damage: Err("has no data of its own"),
        stall: Err("no data flow through it"),
        members: Err("only its host is replaced"),
        hides_changes: false,
        max_pause_ms: None,
        is_exactly_once: false,
    }
}

/// A DataNode syncs a block and its checksums one after the other. After a cut between the two, it
/// drops the last chunk of 512 bytes, with the acknowledged entries of HBase's WAL in it.
const MAX_ROWS_PER_CHUNK: usize = 6;
pub const ONE_COPY: &str = "files have one copy, which only a backup brings back";
const NO_POINTS: Stall = Stall::Drop("meta skuid sdtd-telegraf ip saddr 10.77.0.1 tcp dport 9092");
const NO_APP: Stall = Stall::Drop("meta skuid haproxy tcp dport 8000");

pub const KAFKA: Subject = Subject {
    members: Err("has journeys of its own"),
    wave: 1,
    damage: Ok("zero /var/lib/kafka/*/*-offset-checkpoint"),
    stall: Ok(Stall::Drop("meta skuid kafka oifname != lo tcp dport 9092")),
    ..subject("kafka", "Kafka with ZooKeeper", "broker")
};

pub const CASSANDRA: Subject = Subject {
    damage: Ok("zero $(find /var/lib/cassandra/server/data/system -name '*.db' -size +0)"),
    stall: Ok(Stall::Drop("tcp dport 7000")),
    members: Ok("servers: [pi1, pi2, pi3]"),
    hides_changes: true,
    max_pause_ms: Some(10_000),
    ..subject("cassandra", "Cassandra", "server")
};

const INFLUXDB: Subject = Subject {
    // The server starts, and says nothing of the points that are gone.
    damage: Ok("zero $(find /var/lib/sdtd-influxdb/server/wal/seen -name '*.wal')"),
    stall: Ok(NO_POINTS),
    ..subject("influxdb", "InfluxDB", "server")
};

pub const LONE: &[Subject] = &[Subject {
    client: "lone-influxdb",
    ..INFLUXDB
}];

// Slow writers come first, so that a power cut meets the others in their first seconds.
pub const PIPELINES: &[Subject] = &[
    Subject {
        damage: Err("its data are in PostgreSQL"),
        stall: Ok(Stall::Drop("meta skuid airflow tcp dport 19180")),
        ..subject("airflow", "Airflow", "scheduler")
    },
    subject("dashboard", "the service `dashboard`", "server"),
    Subject {
        single: Some("it has one server"),
        damage: Err(ONE_COPY),
        ..subject("jupyter", "JupyterLab", "server")
    },
    Subject {
        wave: 2,
        damage: Err(ONE_COPY),
        stall: Ok(NO_APP),
        ..subject("web", "apps", "app")
    },
    Subject {
        wave: 1,
        stall: Ok(NO_APP),
        ..subject("haproxy", "HAProxy", "proxy")
    },
    Subject {
        stall: Ok(Stall::Drop("ip protocol 112")),
        ..subject("keepalived", "Keepalived", "floating")
    },
    Subject {
        damage: Err("its state is in Kafka"),
        stall: Ok(Stall::Drop("meta skuid connect tcp dport 5432")),
        members: Ok("workers: [pi1, pi3]"),
        is_exactly_once: true,
        ..subject("connect", "Kafka Connect", "worker")
    },
    Subject {
        wave: 2,
        damage: Err("its state is in Kafka"),
        stall: Ok(NO_POINTS),
        ..subject("telegraf", "Telegraf", "reader")
    },
    Subject {
        wave: 2,
        damage: Ok("zero /var/lib/zookeeper/server/version-2/currentEpoch"),
        stall: Ok(Stall::Drop("tcp dport { 2888, 3888 }")),
        members: Err("has journeys of its own"),
        ..subject("zookeeper", "ZooKeeper", "server")
    },
    Subject {
        wave: 1,
        damage: Ok("zero /var/lib/sdtd-postgresql/server/main/global/pg_control"),
        stall: Ok(Stall::Drop("meta skuid postgresql tcp dport 5432")),
        members: Ok("postgresql: { <<: *each, servers: [pi1, pi2]"),
        max_pause_ms: Some(30_000),
        ..subject("postgresql", "PostgreSQL", "server")
    },
    KAFKA,
    INFLUXDB,
];

/// Makes the table `stuck` unreadable for HBase, and has its region opened again.
const STUCK_REGION: Stall = Stall::Scripts(
    r#"schema() { curl -sm "$1" -X "$2" -H 'Content-Type: application/json' -d "{\"ColumnSchema\":[{\"name\":\"$3\"}]}" 10.77.0.3:16080/stuck/schema; }
    schema 60 PUT f
    sdtd shell hdfs -- hdfs dfs -chmod 000 '/hbase/data/default/stuck/[0-9a-f]*'
    schema 10 POST g || true"#,
    "sdtd shell hdfs -- hdfs dfs -chmod 755 '/hbase/data/default/stuck/[0-9a-f]*'",
);

pub const STORES: &[Subject] = &[
    Subject {
        wave: 1,
        damage: Ok("zero /var/lib/hdfs/datanode/current/VERSION"),
        stall: Ok(Stall::Scripts(
            "sdtd shell hdfs -- hdfs dfsadmin -safemode enter",
            "sdtd shell hdfs -- hdfs dfsadmin -safemode leave",
        )),
        members: Ok("datanodes: [pi1, pi2, pi3]"),
        ..subject("hdfs", "HDFS", "datanode")
    },
    Subject {
        max_lost: MAX_ROWS_PER_CHUNK,
        damage: Err("its data are in HDFS"),
        stall: Ok(STUCK_REGION),
        members: Ok("regionservers: [pi1, pi2]"),
        hides_changes: true,
        ..subject("hbase", "HBase", "regionserver")
    },
    Subject {
        max_lost: MAX_ROWS_PER_CHUNK,
        stall: Ok(Stall::Drop(
            "meta skuid hbase-gateway tcp dport { 16000, 16020 }",
        )),
        ..subject("hbase-gateway", "HBase's REST server", "rest")
    },
    CASSANDRA,
];

pub const JOBS: &[Subject] = &[
    Subject {
        damage: Err("its state is in HDFS"),
        stall: Ok(Stall::Drop("meta skuid flink tcp dport 9092")),
        members: Ok("taskmanagers: [pi1, pi2]"),
        is_exactly_once: true,
        ..subject("flink", "Flink", "taskmanager")
    },
    Subject {
        damage: Err("its state is in HDFS"),
        stall: Ok(Stall::Drop("meta skuid spark tcp dport 9092")),
        members: Ok("workers: [pi1, pi2]"),
        ..subject("spark", "Spark", "worker")
    },
    Subject {
        title: "Kafka with KRaft",
        role: "node",
        ..KAFKA
    },
];
