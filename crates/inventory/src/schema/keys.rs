//! The keys of an inventory: one table for the reader, the JSON Schema and the reference.
//!
//! A table that a reader iterates over is declared with `key_table!`, which also generates an enum.
//! The reader matches on the enum, so the compiler finds a key that nothing reads.

/// The type of value that a key accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InventoryKeyType {
    /// An identifier, such as a host or service name.
    Name,
    /// The key accepts any string.
    Text,
    /// A host name or IPv4 address.
    Address,
    /// A host name or IPv4 address, with or without a port.
    AddressWithPort,
    /// A path on the operator's machine.
    Path,
    /// A port number.
    Port,
    /// The key accepts an integer between a minimum and a maximum.
    Number(i64, i64),
    /// A size with its unit.
    Size,
    /// A duration with its unit.
    Time,
    /// The key accepts one of the listed strings.
    OneOf(&'static [&'static str]),
    /// A map of the upstream software's config keys to their values.
    Config,
    /// The key accepts a directory or a list of directories.
    Folders,
    /// Command-line options, one per list item.
    Options,
    /// Environment variables and their values.
    Variables,
    /// Files by name: a path on the operator's machine, or a text.
    Files,
    /// A nested map that accepts the listed keys.
    Mapping(&'static [InventoryKey]),
    /// `on`, `off`, or a nested map that accepts the listed keys.
    SwitchOrMapping(&'static [InventoryKey]),
    /// A map by host: an address, or a map of host keys.
    Hosts,
    /// A map from service names to their settings.
    Services,
    /// A map from topic names to their settings.
    Topics,
    /// A map from job names to their settings.
    Jobs,
    /// A map from connector names to their settings.
    Connectors,
    /// A map by the title of a chart.
    Charts,
    /// A map from app names to their settings.
    Apps,
    /// A number of instances, a list of hosts, or `all`.
    Placement,
    /// The key accepts `true` or `false`.
    Boolean,
    /// Secret variables by name: a text, a file, or nothing.
    SecretVariables,
    /// A map from user names to their settings.
    Users,
    /// The key accepts a list of strings.
    Texts,
    /// The key accepts a string or a list of strings.
    TextOrTexts,
    /// A list of networks, or such lists by service.
    Networks,
    /// The key accepts any YAML value.
    Anything,
}

/// A key of the inventory, with the type of its value and its help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InventoryKey {
    pub(crate) name: &'static str,
    pub(crate) takes: InventoryKeyType,
    pub(crate) help: &'static str,
}

const fn inventory_key(
    name: &'static str,
    takes: InventoryKeyType,
    help: &'static str,
) -> InventoryKey {
    InventoryKey { name, takes, help }
}

/// A key of a table, as a variant of the table's enum.
pub(crate) trait TableKey: Copy {
    fn from_name(name: &str) -> Option<Self>;
}

/// Declares a table of keys, and an enum with a variant for each.
macro_rules! key_table {
    ($(#[$doc:meta])* const $table:ident, enum $keys:ident; $($variant:ident => $key:expr,)+) => {
        $(#[$doc])*
        pub(crate) const $table: &[InventoryKey] = &[$($key),+];

        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum $keys {
            $($variant),+
        }

        impl TableKey for $keys {
            fn from_name(name: &str) -> Option<Self> {
                let at = $table.iter().position(|key| key.name == name)?;
                Some([$(Self::$variant),+][at])
            }
        }
    };
}

/// The inventory key under which upstream keys are set.
pub(crate) const CONFIG: &str = "config";
/// The ways to reach a host.
pub(crate) const CONNECTION_TYPES: &[&str] = &["ssh", "local"];

/// The values of `drills:`.
pub(crate) const DRILL_POLICIES: &[&str] = &["allowed", "refused"];

/// The keys of a user.
pub(crate) const USER: &[InventoryKey] = &[
    inventory_key(
        "read",
        InventoryKeyType::Texts,
        "The topics that it may read. Here and below, `shop-*` means all with this prefix, and `\"*\"` all.",
    ),
    inventory_key(
        "write",
        InventoryKeyType::Texts,
        "The topics that it may write.",
    ),
    inventory_key(
        "groups",
        InventoryKeyType::Texts,
        "The consumer groups that it may join.",
    ),
    inventory_key(
        "transactions",
        InventoryKeyType::Texts,
        "The transactional IDs that it may use.",
    ),
    inventory_key(
        "manage",
        InventoryKeyType::Texts,
        "The topics that it may create, configure, empty and delete, as a stream processor does with its inner ones.",
    ),
    inventory_key(
        "inspect",
        InventoryKeyType::Boolean,
        "Whether it may see the brokers, all topics and groups, and their settings, as a web console does. Messages need `read`.",
    ),
    inventory_key(
        "logins",
        InventoryKeyType::Texts,
        "The names with which it logs in, each with its own password; the user's name if not given. A second one changes the password without a gap.",
    ),
];

/// The keys of `secrets:`.
pub(crate) const SECRETS: &[InventoryKey] = &[
    inventory_key(
        "file",
        InventoryKeyType::Path,
        "A file that only you can read and that git does not track.",
    ),
    inventory_key(
        "command",
        InventoryKeyType::Text,
        "Instead of `file`: a shell command that prints the secrets. It runs in the inventory's folder.",
    ),
    inventory_key(
        "save",
        InventoryKeyType::Text,
        "With `command`: a shell command that stores its standard input, for the secrets that sdtd generates.",
    ),
];

/// The keys under `firewall`.
pub(crate) const FIREWALL: &[InventoryKey] = &[inventory_key(
    "allow",
    InventoryKeyType::Networks,
    "Further clients that may connect: `[192.168.1.0/24]` for all services, or by service or app, as in `{ all: [192.168.1.20], shop: [0.0.0.0/0] }`.",
)];

/// The keys at the top level of the file.
pub(crate) const TOP_LEVEL: &[InventoryKey] = &[
    inventory_key(
        "cluster",
        InventoryKeyType::Name,
        "The cluster's name. Required.",
    ),
    inventory_key(
        "prefix",
        InventoryKeyType::Name,
        "A short prefix for the names of this cluster's units, folders, links and users on the hosts, so that they can have another cluster or installation too; the services then need their own `ports:`. It can't change after the first deployment.",
    ),
    inventory_key(
        "ssh",
        InventoryKeyType::Mapping(SSH),
        "How to reach all hosts; everything else comes from `~/.ssh/config`.",
    ),
    inventory_key(
        "hosts",
        InventoryKeyType::Hosts,
        "The hosts, by name: an address, or a map. Required.",
    ),
    inventory_key(
        "services",
        InventoryKeyType::Services,
        "The services to run, by name; an empty value means all defaults. Required, unless there are `apps`.",
    ),
    inventory_key(
        "topics",
        InventoryKeyType::Topics,
        "The topics to create and keep as written here; an empty value means all defaults.",
    ),
    inventory_key(
        "connectors",
        InventoryKeyType::Connectors,
        "The plugins that carry data into and out of topics, by name; see [Connectors](../guides/connectors.md).",
    ),
    inventory_key(
        "charts",
        InventoryKeyType::Charts,
        "The live charts on the dashboard's page Charts, by title; see [Draw a live chart](../guides/connectors.md#draw-a-live-chart).",
    ),
    inventory_key(
        "security",
        InventoryKeyType::OneOf(&["on", "off"]),
        "Whether services use TLS, and programs log in; see [Security](../guides/security.md). A running cluster changes in phases.",
    ),
    inventory_key(
        "users",
        InventoryKeyType::Users,
        "The programs that may use topics with `security: on`, by name.",
    ),
    inventory_key(
        "certificate_life",
        InventoryKeyType::Time,
        "How long the certificates of instances are valid; 1825d if not given. A deploy renews them after a third of that.",
    ),
    inventory_key(
        "secrets",
        InventoryKeyType::Mapping(SECRETS),
        "Where passwords and the key of the certificate authority are kept; `CLUSTER.secrets.yaml` beside the inventory if not given.",
    ),
    inventory_key(
        "firewall",
        InventoryKeyType::SwitchOrMapping(FIREWALL),
        "Refuses everyone but the cluster's hosts, the machines that run sdtd, and the clients that you name; `on` if not given. See [Choose who may connect](../guides/firewall.md).",
    ),
    inventory_key(
        "jobs",
        InventoryKeyType::Jobs,
        "The programs to keep running on the cluster's stream and batch engines, by name.",
    ),
    inventory_key(
        "apps",
        InventoryKeyType::Apps,
        "Your own web servers, workers, scheduled or one-time jobs and static sites, by name; see [Apps](../guides/apps.md).",
    ),
    inventory_key(
        "drills",
        InventoryKeyType::OneOf(DRILL_POLICIES),
        "`allowed` if `sdtd drill` may put load on the cluster and break it on purpose; `refused` if not given.",
    ),
    inventory_key(
        "x",
        InventoryKeyType::Anything,
        "Ignored: a place for YAML anchors that are used elsewhere. So is any key that begins with `x-`.",
    ),
];

key_table! {
    /// The keys under the top-level `ssh:`.
    const SSH, enum SshKey;
    User => inventory_key("user", InventoryKeyType::Text, "The login name."),
    Port => inventory_key(
        "port",
        InventoryKeyType::Port,
        "The port of the SSH server.",
    ),
    Key => inventory_key(
        "key",
        InventoryKeyType::Path,
        "The file of the private key; `~` and paths relative to the inventory are allowed.",
    ),
    Config => inventory_key(
        "config",
        InventoryKeyType::Path,
        "An SSH configuration file to read instead of the user's own.",
    ),
    Persist => inventory_key(
        "persist",
        InventoryKeyType::Time,
        "How long unused connections stay open for the next run, such as `10m`; `sdtd disconnect` closes them. If not given, they close at the end of the run.",
    ),
    Kex => inventory_key(
        "kex",
        InventoryKeyType::Text,
        "The key exchange methods, as for `KexAlgorithms` of ssh; they take most of the time of a new connection. `^mlkem768x25519-sha256` prefers a fast one that is safe against quantum computers, if both sides support it (OpenSSH 9.9).",
    ),
}

/// The keys under `ssh:` of a host.
pub(crate) const HOST_SSH: &[InventoryKey] = &[SSH[0], SSH[1], SSH[2]];

key_table! {
    /// The keys of a host.
    const HOST, enum HostKey;
    Address => inventory_key(
        "address",
        InventoryKeyType::Address,
        "The name or IPv4 address by which other hosts and clients reach it. Required, except for local hosts, which get 127.0.0.2, 127.0.0.3 and so on.",
    ),
    Outside => inventory_key(
        "outside",
        InventoryKeyType::AddressWithPort,
        "The address for clients outside the cluster's network (port forwarding, containers, a second network), or `address:port` if the port differs from the service's own. Services with such clients open a separate port for them.",
    ),
    Connection => inventory_key(
        "connection",
        InventoryKeyType::OneOf(CONNECTION_TYPES),
        "`ssh`, or `local` for a directory on this machine with its own loopback address; `ssh` if not given.",
    ),
    Rack => inventory_key(
        "rack",
        InventoryKeyType::Text,
        "Its rack: replicas are spread over racks. Give it for all hosts or for none.",
    ),
    Memory => inventory_key(
        "memory",
        InventoryKeyType::Size,
        "The memory that may be used, such as `1G` or `900M`, and at most the size of the host; what the host reports if not given.",
    ),
    Root => inventory_key(
        "root",
        InventoryKeyType::Path,
        "The directory of a local host.",
    ),
    Ssh => inventory_key(
        "ssh",
        InventoryKeyType::Mapping(HOST_SSH),
        "Settings for this host that differ from `ssh:` at the top.",
    ),
}

/// Options of the Java virtual machine.
pub(crate) const JVM: InventoryKey = inventory_key(
    "jvm",
    InventoryKeyType::Options,
    "Options of the Java virtual machine, such as `-XX:+UseZGC` or `-javaagent:{agent.jar}`. They override sdtd's own options; set the heap with `heap`.",
);
/// The inventory key that sets environment variables.
pub(crate) const ENV: InventoryKey = inventory_key(
    "env",
    InventoryKeyType::Variables,
    "Environment variables of its processes.",
);
/// Additional files to copy to a service's hosts.
pub(crate) const FILES: InventoryKey = inventory_key(
    "files",
    InventoryKeyType::Files,
    "Files to copy to its hosts, by name: a path on your machine, or a text. Under `jvm`, `env` and `config`, `{NAME}` means the path on the host; a change restarts the service.",
);

key_table! {
    /// The keys that change how the processes of a service are started.
    const PROCESS, enum ProcessKey;
    Jvm => JVM,
    Env => ENV,
    Files => FILES,
}

/// The keys of a role under `roles:` of a service.
pub(crate) const ROLE: &[InventoryKey] = &[
    inventory_key("heap", InventoryKeyType::Size, "The heap of this role."),
    inventory_key("cache", InventoryKeyType::Size, "The cache of this role."),
    JVM,
    ENV,
];

/// The keys of a file under `files:` that is given by its text instead of a path.
pub(crate) const FILE: &[InventoryKey] = &[inventory_key(
    "text",
    InventoryKeyType::Text,
    "The file's text.",
)];

key_table! {
    /// The keys of a host under `hosts:` of a service.
    const OVERRIDE, enum OverrideKey;
    Heap => inventory_key("heap", InventoryKeyType::Size, "The heap on this host."),
    Cache => inventory_key(
        "cache",
        InventoryKeyType::Size,
        "The cache on this host, for a service that has one instead of a heap.",
    ),
    Config => inventory_key(
        "config",
        InventoryKeyType::Config,
        "Upstream settings that override those of the service.",
    ),
    Data => inventory_key(
        "data",
        InventoryKeyType::Folders,
        "The data folders on this host.",
    ),
    Jvm => JVM,
    Env => ENV,
    Files => FILES,
}

/// The minimum and maximum partition count of a topic.
pub const PARTITION_LIMITS: (i64, i64) = (1, 100_000);
/// The minimum and maximum replication factor of a topic.
pub(crate) const REPLICATION_LIMITS: (i64, i64) = (1, i16::MAX as i64);

key_table! {
    /// The keys of a topic.
    const TOPIC, enum TopicKey;
    Partitions => inventory_key(
        "partitions",
        InventoryKeyType::Number(PARTITION_LIMITS.0, PARTITION_LIMITS.1),
        "The number of partitions; 1 if not given. It can only grow.",
    ),
    Replication => inventory_key(
        "replication",
        InventoryKeyType::Number(REPLICATION_LIMITS.0, REPLICATION_LIMITS.1),
        "The number of replicas of each partition; 3 if not given, or one per server if there are fewer.",
    ),
    Config => inventory_key(
        "config",
        InventoryKeyType::Config,
        "The topic's settings, by their upstream keys.",
    ),
}

key_table! {
    /// The keys of a job.
    const JOB, enum JobKey;
    File => inventory_key(
        "file",
        InventoryKeyType::Path,
        "The program: a `.sql`, `.jar` or `.py` file, inside `from` or else relative to the inventory. Required.",
    ),
    From => inventory_key(
        "from",
        InventoryKeyType::Path,
        "The folder with its modules and other files, which are copied into its working directory.",
    ),
    Exclude => inventory_key(
        "exclude",
        InventoryKeyType::Texts,
        "Files and folders of `from` that hosts don't get, as patterns of a `.gitignore`. Hidden ones are excluded anyway.",
    ),
    Python => inventory_key(
        "python",
        InventoryKeyType::Text,
        "The lock file of its Python requirements, inside `from` or else relative to the inventory; `sdtd lock-requirements` writes one.",
    ),
    Env => inventory_key(
        "env",
        InventoryKeyType::Variables,
        "Its environment variables, which can use references to services. `args`, `config` and SQL files can use them as `${NAME}`.",
    ),
    Secrets => inventory_key(
        "secrets",
        InventoryKeyType::SecretVariables,
        "Its secret environment variables, written like those of an app.",
    ),
    Engine => inventory_key(
        "engine",
        InventoryKeyType::Name,
        "The service that runs it. Required if the inventory has several that run jobs.",
    ),
    Class => inventory_key(
        "class",
        InventoryKeyType::Text,
        "The main class of a jar; that of its manifest if not given.",
    ),
    Args => inventory_key(
        "args",
        InventoryKeyType::Texts,
        "The arguments of the program; SQL has none.",
    ),
    Jars => inventory_key(
        "jars",
        InventoryKeyType::TextOrTexts,
        "The further jars that it needs: a library that sdtd has for a database, a lock file of `sdtd lock-requirements`, a jar, or a folder with jars and lock files. Paths are relative to the inventory.",
    ),
    Parallelism => inventory_key(
        "parallelism",
        InventoryKeyType::Number(1, 1000),
        "The number of its tasks that run at once; 1 if not given.",
    ),
    Config => inventory_key(
        "config",
        InventoryKeyType::Config,
        "Settings of the engine for this job, by their upstream keys.",
    ),
    ReadyWithin => inventory_key(
        "ready_within",
        InventoryKeyType::Time,
        "How long it may take from its submission to its first checkpoint; `5m` if not given.",
    ),
}

/// The keys of a connector.
pub(crate) const CONNECTOR: &[InventoryKey] = &[
    inventory_key(
        "class",
        InventoryKeyType::Text,
        "The class of its plugin, such as `HttpSource`. Required.",
    ),
    inventory_key(
        CONFIG,
        InventoryKeyType::Config,
        "Its settings, by the plugin's keys. Values may have references as those of apps do.",
    ),
];

key_table! {
    /// The keys of a chart.
    const CHART, enum ChartKey;
    Topic => inventory_key(
        "topic",
        InventoryKeyType::Text,
        "The topic, whose messages are JSON. Required.",
    ),
    Value => inventory_key(
        "value",
        InventoryKeyType::Text,
        "The field with the number; `wind.speed` is a field inside another. Required.",
    ),
    By => inventory_key(
        "by",
        InventoryKeyType::Text,
        "A field for each of whose values a line is drawn, up to 10; one line if not given.",
    ),
    Where => inventory_key(
        "where",
        InventoryKeyType::Config,
        "Only the messages whose fields have these values, such as `{ city: lyon }`.",
    ),
    Window => inventory_key(
        "window",
        InventoryKeyType::Time,
        "The time that it shows, from `1m` to `30d`; `15m` if not given.",
    ),
}

/// The values of an app's `runs:`.
pub(crate) const APP_RUN_MODES: &[&str] = &["all", "one", "once"];

key_table! {
    /// The keys of an app.
    const APP, enum AppKey;
    From => inventory_key(
        "from",
        InventoryKeyType::Path,
        "The folder with its files, which is its read-only working directory. Required.",
    ),
    Exclude => inventory_key(
        "exclude",
        InventoryKeyType::Texts,
        "Files and folders that hosts don't get, as patterns of a `.gitignore`. Hidden ones are excluded anyway; `\"!.next\"` sends one.",
    ),
    Run => inventory_key(
        "run",
        InventoryKeyType::Text,
        "Its shell command, which can use `$BIND`, `$PORT` and `$APP_DATA`. Required, unless it is `static`.",
    ),
    Static => inventory_key(
        "static",
        InventoryKeyType::Boolean,
        "Whether a web server serves its files as they are, instead of `run`.",
    ),
    Fallback => inventory_key(
        "fallback",
        InventoryKeyType::Text,
        "The file that a `static` site serves for all paths that have none, such as the `index.html` of a single-page app.",
    ),
    Python => inventory_key(
        "python",
        InventoryKeyType::Text,
        "The lock file of its Python requirements, inside `from`; `sdtd lock-requirements` writes one.",
    ),
    On => inventory_key(
        "on",
        InventoryKeyType::Placement,
        "The number of its instances, a list of hosts, or `all`; 1 if not given.",
    ),
    Runs => inventory_key(
        "runs",
        InventoryKeyType::OneOf(APP_RUN_MODES),
        "Whether `all` instances run the command, `one` at a time, or the only one `once` for each version; `all` if not given.",
    ),
    Schedule => inventory_key(
        "schedule",
        InventoryKeyType::Text,
        "When the command runs on one of the instances, as in a crontab: `\"30 2 * * MON-FRI\"` or `\"@daily\"`.",
    ),
    Timezone => inventory_key(
        "timezone",
        InventoryKeyType::Text,
        "The time zone of its `schedule`, such as `Europe/Paris`; UTC if not given.",
    ),
    Port => inventory_key(
        "port",
        InventoryKeyType::Port,
        "The port on which it listens.",
    ),
    Health => inventory_key(
        "health",
        InventoryKeyType::Text,
        "The path that answers with status 200 while it is healthy, such as `/up`.",
    ),
    Route => inventory_key(
        "route",
        InventoryKeyType::Mapping(ROUTE),
        "Which requests the load balancer sends to it.",
    ),
    Env => inventory_key(
        "env",
        InventoryKeyType::Variables,
        "Its environment variables. They can use references to services, as `${SERVICE.NAME}`.",
    ),
    Secrets => inventory_key(
        "secrets",
        InventoryKeyType::SecretVariables,
        "Its secret environment variables: `\"${NAME}\"`, `{ file: PATH }`, `{ login: NAME }` for the password of a login under `users`, or no value to generate one. An empty text is left out.",
    ),
    Needs => inventory_key(
        "needs",
        InventoryKeyType::Texts,
        "The services and apps that must be ready before it starts, besides those that it refers to. `java` and `node` give it these runtimes.",
    ),
    Memory => inventory_key(
        "memory",
        InventoryKeyType::Size,
        "The memory that an instance needs, which sdtd plans with; it is killed above twice as much, or 512M if that is more. 128M if not given, 32M if it is `static`.",
    ),
    ReadyWithin => inventory_key(
        "ready_within",
        InventoryKeyType::Time,
        "How long an instance may take to become healthy, or a one-time job to end; `2m` if not given.",
    ),
    StopWithin => inventory_key(
        "stop_within",
        InventoryKeyType::Time,
        "How long an instance may take to finish the requests of its route, and then to stop before it is killed; `30s` if not given.",
    ),
}

key_table! {
    /// The keys of an app's `route:`.
    const ROUTE, enum RouteKey;
    Port => inventory_key(
        "port",
        InventoryKeyType::Port,
        "The port on the load balancer; 80 if not given, or 443 with a `certificate`.",
    ),
    Path => inventory_key(
        "path",
        InventoryKeyType::Text,
        "The beginning of the requests' paths, which the app gets too; `/` if not given.",
    ),
    Host => inventory_key(
        "host",
        InventoryKeyType::TextOrTexts,
        "The host names that the requests ask for, such as `shop.example.org`; any if not given.",
    ),
    Sticky => inventory_key(
        "sticky",
        InventoryKeyType::Boolean,
        "Whether a client stays with one instance, for sessions in its memory and for Socket.IO.",
    ),
    Certificate => inventory_key(
        "certificate",
        InventoryKeyType::TextOrTexts,
        "The PEM files with your own certificate, its chain and its key. The route then speaks HTTPS.",
    ),
}

/// The keys of an app's secret that is read from a file.
pub(crate) const SECRET_FILE: &[InventoryKey] = &[inventory_key(
    "file",
    InventoryKeyType::Path,
    "The text file with its value.",
)];

/// The keys of an app's secret that is the password of a login.
pub(crate) const SECRET_LOGIN: &[InventoryKey] = &[inventory_key(
    "login",
    InventoryKeyType::Text,
    "The login under `users` whose password it is.",
)];
