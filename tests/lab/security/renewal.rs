//! Certificates are renewed and the authority is replaced while a program writes; then the
//! authority's key is lost.

use std::time::{Duration, Instant};

use crate::support::cli::run_with_timeout;
use crate::support::lab::Lab;

use super::cluster::{SECRETS_FILE, SecuredCluster, USERS, forge_certificate};
use super::leaks::{ProcessWatch, assert_no_leaks};
use super::programs::{ShopProgram, assert_kcat_is_refused};

/// The lifetime of the first certificates. It must outlast two deploys on a busy machine.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(240);

/// Renews the certificates and replaces the CA of a cluster with ZooKeeper.
pub fn certificates_are_renewed_with_zookeeper(lab: &mut Lab) {
    renew_and_replace(lab, "{ zookeeper: { servers: 3 }, kafka: { brokers: 3 } }")
}

/// Renews the certificates and replaces the CA of a KRaft cluster in combined mode.
pub fn certificates_are_renewed_on_kraft(lab: &mut Lab) {
    renew_and_replace(
        lab,
        "{ kafka: { version: 4.1.1, combined: true, brokers: 3 } }",
    )
}

/// Nobody renews the certificates: commands report the cause, and following their advice recovers
/// the cluster.
pub fn expired_certificates_are_reported_and_replaced(lab: &mut Lab) {
    let life = "certificate_life: 60s\n";
    let services = "services: { zookeeper: { servers: 1 }, kafka: { brokers: 1 } }";
    let cluster = SecuredCluster::new(lab, &format!("security: on\n{life}{services}\n{USERS}"));
    cluster.run("bundle --out bundle.tar");
    let processes = ProcessWatch::start();
    cluster.run("deploy");
    cluster.run("produce shop-orders two-bikes");
    std::thread::sleep(Duration::from_secs(60));

    cluster.edit("inventory.yaml", life, "");
    cluster
        .try_run("consume shop-orders")
        .assert_code(1)
        .assert_contains(&["certificate has expired", "sdtd deploy"]);
    for command in ["status", "deploy"] {
        let output = cluster.try_run(command);
        assert_ne!(output.code, Some(0), "{command}");
        output.assert_contains(&["SDTD-SECURITY-06", "sdtd stop"]);
    }

    cluster.run("stop");
    cluster.change("deploy");
    cluster
        .run("consume shop-orders --user shop")
        .assert_contains(&["two-bikes"]);
    assert_no_leaks(&cluster, lab, processes);
}

fn renew_and_replace(lab: &mut Lab, services: &str) {
    let life = format!("certificate_life: {}s\n", CERTIFICATE_LIFETIME.as_secs());
    let cluster = SecuredCluster::new(
        lab,
        &format!("security: on\n{life}services: {services}\n{USERS}"),
    );
    // This fetches the packages before the certificates' lifetime begins.
    cluster.run("bundle --out bundle.tar");
    let processes = ProcessWatch::start();
    let began = Instant::now();
    cluster.run("deploy");
    let settings = cluster.client_settings("shop", "python");
    let mut program = ShopProgram::start(&cluster, &settings);

    std::thread::sleep((CERTIFICATE_LIFETIME / 2).saturating_sub(began.elapsed()));
    cluster.run("status").assert_contains(&["SDTD-SECURITY-06"]);
    cluster.run("check").assert_contains(&["SDTD-SECURITY-06"]);
    cluster
        .run("deploy")
        .assert_contains(&["new key and certificate"]);

    // From here on, a handshake with any of the first certificates fails.
    std::thread::sleep(
        (CERTIFICATE_LIFETIME + Duration::from_secs(5)).saturating_sub(began.elapsed()),
    );
    cluster.run("verify");
    cluster.edit("inventory.yaml", &life, "");
    cluster.change("deploy");

    run_with_timeout(&mut cluster.cli.shell("cp lab.ca.pem old.ca.pem"), 10).assert_success();
    cluster.change("security replace-ca");
    cluster.run("security export-ca");
    program.reconnect(&settings);
    cluster.change_with_kills(lab, "security replace-ca --finalize", &["closed"]);
    program.finish();

    let kcat = cluster.client_settings("shop", "kcat");
    let with_old_authority = kcat.replace("lab.ca.pem", "old.ca.pem");
    assert_kcat_is_refused(&cluster, &with_old_authority, "certificate verify failed");
    assert!(
        !cluster
            .read("lab.ca.pem")
            .contains(&cluster.read("old.ca.pem"))
    );

    assert_no_leaks(&cluster, lab, processes);
    repair_foreign_certificate(&cluster, lab);
    recover_from_lost_key(&cluster);
}

/// A broker with a certificate from another CA is reported, and following the advice repairs it.
fn repair_foreign_certificate(cluster: &SecuredCluster, lab: &Lab) {
    let forged = forge_certificate();
    lab.on("pi1", &format!(
        "key=$(ls /etc/kafka/*.key.pem); echo '{forged}' >$key; systemctl restart $(basename $key .key.pem)"
    ));
    cluster
        .try_run("status")
        .assert_contains(&["SDTD-SECURITY-11"]);
    cluster.run("stop --only pi1");
    lab.on("pi1", "rm /etc/kafka/*.key.pem");
    cluster.change("deploy");
}

/// If the CA's key is lost, commands explain the recovery, which brings the cluster back with all
/// its messages.
fn recover_from_lost_key(cluster: &SecuredCluster) {
    let messages = cluster.run("consume shop-orders").stdout.lines().count();
    std::fs::remove_file(cluster.cli.path(SECRETS_FILE)).unwrap();

    for command in ["status", "deploy", "topics list", "security replace-ca"] {
        let output = cluster
            .try_run(command)
            .assert_contains(&["SDTD-SECURITY-05"]);
        assert_ne!(output.code, Some(0), "{command}");
    }

    cluster.run("stop");
    cluster.change("security replace-ca");
    let read = cluster.run("consume shop-orders --user shop").stdout;
    assert_eq!(read.lines().count(), messages);
}
