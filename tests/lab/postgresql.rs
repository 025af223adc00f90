//! PostgreSQL with a primary and standbys. A client writes while the primary crashes, its host is
//! off, settings change, and servers join, leave and are replaced. Writes must resume soon, and no
//! acknowledged commit may be lost.

use std::time::{Duration, Instant};

use crate::support::cli::{Cli, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::assert_pause_within;

/// The client that writes. It needs a host with a server, for Python's PostgreSQL library.
const CLIENT_SOURCE: &str = include_str!("commits.py");
/// The longest pause of writes, in milliseconds, on a machine that does nothing else.
const FAILOVER_PAUSE_MS: u64 = 30_000;

/// Returns the inventory, with these keys under PostgreSQL's `config`.
fn inventory_text(config: &str) -> String {
    let postgresql = format!("postgresql: {{ servers: 3, config: {{ {config} }} }}");
    Inventory::new().with_services(&format!(
        "services:\n  zookeeper: {{ servers: 3 }}\n  {postgresql}\n  haproxy: {{}}\n"
    ))
}

pub fn no_commit_is_lost_through_failover_roll_and_scale(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&inventory_text("work_mem: 4MB"));
    let path = path_str(&inventory);
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);

    let secret = cli.run(&["secret", "postgresql", "password", "-i", path]);
    let cluster = DatabaseCluster {
        cli: &cli,
        path,
        password: secret.assert_success().stdout.trim().to_owned(),
    };

    // The distribution's package has a database of its own, which must not run.
    let (primary, _) = cluster.servers();
    lab.on(&primary, "! systemctl is-active -q 'postgresql@*-main'");

    cluster.write_during(lab, "the primary crashes", |lab, primary| {
        let postmaster = "/var/lib/sdtd-postgresql/server/main/postmaster.pid";
        lab.on(primary, &format!("kill -9 $(head -n 1 {postmaster})"));
        cluster.wait_for_standby(primary);
    });
    cluster.write_during(lab, "the primary's host is off", |lab, primary| {
        lab.run(&["kill", primary]);
        cluster.wait_for_other_primary(primary);
        lab.run(&["boot", primary]);
        cluster.wait_for_standby(primary);
    });
    cli.assert_up_to_date(&inventory);

    cluster.write_during(lab, "a setting is reloaded", |lab, primary| {
        cli.write_inventory(&inventory_text("work_mem: 5MB"));
        cli.deploy(&inventory).assert_success();
        wait_for_setting(lab, primary, "work_mem", "5MB");
        assert_eq!(cluster.servers().0, primary, "the primary is the same");
    });
    cluster.write_during(lab, "all servers restart", |lab, primary| {
        cli.write_inventory(&inventory_text("work_mem: 5MB, max_connections: 60"));
        cli.deploy(&inventory).assert_success();
        assert_ne!(cluster.servers().0, primary, "a standby took over");
        wait_for_setting(lab, primary, "max_connections", "60");
    });

    cluster.write_during(lab, "a standby joins", |_, _| cluster.scale("4"));
    cluster.write_during(lab, "a server leaves", |_, _| cluster.scale("3"));
    cluster.write_during(lab, "a dead host is replaced", |lab, _| {
        lab.run(&["kill", "pi4"]);
        cli.run(&["replace", "pi4", "--with", "pi5", path, "--yes"])
            .assert_success();
        cluster.wait_for_standby("pi5");
    });
    cli.assert_up_to_date(&inventory);
    cli.run(&["verify", path]).assert_success();
}

/// Waits until the server on a host has a setting: Patroni polls for changes every five seconds.
fn wait_for_setting(lab: &Lab, host: &str, name: &str, value: &str) {
    let psql = "/opt/postgresql/bin/psql -h /var/lib/sdtd-postgresql/tmp -U postgres";
    let shown = format!("$({psql} -Atc 'show {name}')");
    lab.on(host, &repeat_until(&format!("[ \"{shown}\" = {value} ]")));
}

/// Returns a shell script that waits up to two minutes for a condition.
fn repeat_until(condition: &str) -> String {
    format!("for i in $(seq 600); do ! {condition} || exit 0; sleep 0.2; done; exit 1")
}

/// A deployed cluster, and the password that its clients need.
struct DatabaseCluster<'a> {
    cli: &'a Cli,
    path: &'a str,
    password: String,
}

impl DatabaseCluster<'_> {
    /// Lists the hosts with a healthy server, each with its role: `primary` or `standby`.
    fn roles(&self) -> Vec<(String, String)> {
        let status = self.cli.run(&["status", "--json", self.path]);
        let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
        let instances = status["instances"].as_array().unwrap();
        let word = |instance: &serde_json::Value, key: &str| {
            instance[key].as_str().unwrap_or_default().to_owned()
        };
        let healthy = instances
            .iter()
            .filter(|instance| instance["healthy"] == true);
        let servers = healthy.filter_map(|instance| {
            let name = word(instance, "instance");
            let host = name.strip_prefix("postgresql.server@")?;
            Some((host.to_owned(), word(instance, "role")))
        });
        servers.collect()
    }

    /// Waits until the roles meet a condition, and returns them.
    fn wait_for_roles(
        &self,
        what: &str,
        holds: impl Fn(&[(String, String)]) -> bool,
    ) -> Vec<(String, String)> {
        let began = Instant::now();
        loop {
            let roles = self.roles();
            if holds(&roles) {
                return roles;
            }
            let is_late = began.elapsed() > Duration::from_secs(120);
            assert!(!is_late, "{what}: {roles:?}");
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    /// Returns the primary's host, and that of a standby.
    fn servers(&self) -> (String, String) {
        let find = |roles: &[(String, String)], wanted: &str| {
            let mut found = roles.iter().filter(|(_, role)| role == wanted);
            found.next().map(|(host, _)| host.clone())
        };
        let both =
            |roles: &[(String, String)]| Some((find(roles, "primary")?, find(roles, "standby")?));
        let roles = self.wait_for_roles("no primary and standby", |roles| both(roles).is_some());
        both(&roles).unwrap()
    }

    fn wait_for_standby(&self, host: &str) {
        let is_standby = |(name, role): &(String, String)| name == host && role == "standby";
        let what = format!("{host} does not become a standby");
        self.wait_for_roles(&what, |roles| roles.iter().any(is_standby));
    }

    fn wait_for_other_primary(&self, host: &str) {
        let is_other = |(name, role): &(String, String)| name != host && role == "primary";
        let what = format!("no other server than {host} becomes the primary");
        self.wait_for_roles(&what, |roles| roles.iter().any(is_other));
    }

    /// Changes the number of servers.
    fn scale(&self, servers: &str) {
        let args = ["scale", self.path, "--database-servers", servers, "--yes"];
        self.cli.run(&args).assert_success();
    }

    /// Runs `event` with the primary's host, while a client writes from a standby's host. Writes
    /// must resume soon, and no acknowledged commit may be lost.
    fn write_during(&self, lab: &mut Lab, what: &str, event: impl FnOnce(&mut Lab, &str)) {
        // `verify` waits for a synchronous standby, since no other standby can be promoted.
        self.cli.run(&["verify", self.path]).assert_success();
        let (primary, host) = self.servers();

        let client = sdtd_model::format::shell::quote(CLIENT_SOURCE);
        lab.on(
            &host,
            &format!("printf '%s' {client} >/tmp/commits.py; rm -f /tmp/commits"),
        );
        let run = format!("PGPASSWORD={} python3 /tmp/commits.py", self.password);
        let unit = "systemd-run --quiet --collect --unit commits sh -c";
        lab.on(&host, &format!("{unit} 'exec env {run} write'"));
        wait_for_commits(lab, &host);

        event(lab, &primary);
        wait_for_commits(lab, &host);
        lab.on(&host, "systemctl stop commits");

        let checked = lab.on(&host, &format!("{run} check"));
        report_progress(&format!(
            "postgresql: {what}: commits, lost ones, longest pause in ms: {}",
            checked.trim()
        ));
        let numbers = checked.split_whitespace().map(|word| word.parse::<u64>());
        let numbers: Vec<u64> = numbers.collect::<Result<_, _>>().unwrap();
        assert_eq!(numbers[1], 0, "{what}: lost commits");
        assert_pause_within(numbers[2], FAILOVER_PAUSE_MS);
    }
}

/// Waits until a host's client has 50 more commits.
fn wait_for_commits(lab: &Lab, host: &str) {
    let count = "$(cat /tmp/commits 2>/dev/null | wc -l)";
    let has_more = repeat_until(&format!("[ {count} -ge $wanted ]"));
    lab.on(host, &format!("wanted=$(({count} + 50)); {has_more}"));
}
