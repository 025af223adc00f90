//! Security is switched on for PostgreSQL, Cassandra and the load balancer, beside a service that
//! has no TLS.

use crate::support::cli::{CommandOutput, run_with_timeout};
use crate::support::lab::Lab;
use crate::support::lab::cql::RowWriter;

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, assert_no_leaks};
use super::programs::run_kcat;

const SERVICES: &str = "services:
  zookeeper: { servers: 3 }
  kafka: { brokers: [pi1] }
  postgresql: { servers: [pi1, pi2] }
  cassandra:
    servers: [pi1, pi2, pi3]
    heap: 256M
    password: rows-password
    jvm: [-Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
  hdfs: { namenodes: [pi5], datanodes: [pi5], heap: 256M }
  haproxy: {}
";

/// Goes from plaintext to `closed`, while a client writes to Cassandra.
pub fn postgresql_cassandra_and_haproxy_get_tls(lab: &mut Lab) {
    let cluster = SecuredCluster::new(lab, &format!("security: off\n{SERVICES}{USERS}"));
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    let tried = cluster.try_all_ports(lab);
    assert_eq!(
        tried["10.77.0.3:7000"].as_deref(),
        Some("plaintext cassandra peer")
    );
    assert!(can_query(lab, "sslmode=disable"));

    let writer = RowWriter::start();
    let switched = cluster.change("security on");
    cluster.change("security on --finalize");
    switched.assert_contains(&["broker 1 is the only one"]);
    writer.assert_all_rows("security was switched on");
    drop(writer);
    cluster.assert_only_reported_ports_are_open(lab);

    let kcat = cluster.client_settings("shop", "kcat");
    run_kcat(&cluster, &kcat, "kcat -L -b 10.77.0.4:9194")
        .assert_success()
        .assert_contains(&["shop-orders"]);
    let trust = "sslrootcert=/etc/sdtd-haproxy/haproxy-proxy.trust.pem";
    assert!(can_query(lab, &format!("sslmode=verify-full {trust}")));
    assert!(!can_query(lab, "sslmode=disable"));
    get_page(&cluster, "http").assert_contains(&["307"]);
    get_page(&cluster, "https").assert_contains(&["200"]);
    assert_no_leaks(&cluster, lab, processes);
}

/// Whether `psql` reaches the primary through the load balancer of another host, with these
/// options.
fn can_query(lab: &Lab, options: &str) -> bool {
    let password = "$(sed -n 's/.*superuser: .*password: \"*\\([^\", }]*\\).*/\\1/p' /etc/sdtd-postgresql/patroni/*)";
    let server = "host=10.77.0.4 port=5000 user=postgres";
    let script = format!(
        "PGPASSWORD={password} /opt/postgresql/bin/psql '{server} {options}' -c 'select 1'"
    );
    lab.try_on("pi1", &script).code == Some(0)
}

/// Prints the status code of the NameNode's page behind the load balancer.
fn get_page(cluster: &SecuredCluster, scheme: &str) -> CommandOutput {
    let options =
        "--silent --noproxy '*' --cacert lab.ca.pem --output /dev/null --write-out '%{http_code}'";
    let script = format!("curl {options} {scheme}://10.77.0.4:19870/jmx");
    run_with_timeout(&mut cluster.cli.shell(&script), 30).assert_success()
}
