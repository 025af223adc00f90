//! A cluster that requires authentication from its first deploy: sdtd's commands, users, bad input,
//! and the search for leaked secrets.

use std::os::unix::fs::PermissionsExt as _;

use crate::support::lab::Lab;
use crate::support::load::slack;

use super::cluster::{SECRETS_FILE, SecuredCluster, USERS};
use super::leaks::{ProcessWatch, assert_no_leaks};
use super::programs::{
    ShopProgram, assert_kcat_is_refused, assert_printed_settings_work, run_kcat,
};

/// A password set by the operator, with characters that each client's configuration must escape.
const GIVEN_PASSWORD: &str = r#"planted"=;$pass#word"#;
/// The codes of a refused client, and of a login that the inventory does not list.
const CLIENT_REFUSED_CODE: &str = "SDTD-SECURITY-07";
const UNKNOWN_LOGIN_CODE: &str = "SDTD-SECURITY-08";

pub fn only_users_connect_all_commands_work_and_no_secret_leaks(lab: &mut Lab) {
    let cluster = prepare_cluster(lab);
    let processes = ProcessWatch::start();

    cluster
        .change("deploy")
        .assert_contains(&["SDTD-SECURITY-10"]);
    assert_printed_settings_work(&cluster, lab);
    assert_refusals_are_explained(&cluster);

    let mut program = ShopProgram::start(&cluster, &cluster.client_settings("shop", "python"));
    assert_commands_work(&cluster);
    cluster.assert_only_reported_ports_are_open(lab);
    cluster.run("bundle --out bundle.tar");
    assert_no_leaks(&cluster, lab, processes);

    rotate_password(&cluster, &mut program);
    program.finish();
    cluster.run("destroy");
    assert_eq!(lab.on("pi1", "find /etc -name '*.key.pem'"), "");
}

/// Writes an inventory with `security: on` and a secrets file. sdtd rejects the secrets file
/// until its mode is private.
fn prepare_cluster(lab: &mut Lab) -> SecuredCluster {
    let services = "services: { kafka: { version: 4.1.1, controllers: 3, brokers: 3 } }";
    let keys = format!("security: on\ndrills: allowed\n{services}\n{USERS}");
    let cluster = SecuredCluster::new(lab, &keys);

    let secrets = format!("passwords: {{ shop: '{GIVEN_PASSWORD}' }}\n");
    let path = cluster.cli.write(SECRETS_FILE, &secrets);
    let refused = cluster.try_run("deploy").assert_code(2);
    refused.assert_contains(&["SDTD-SECURITY-04"]);
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).unwrap();
    cluster
}

/// A wrong password and a missing permission are reported to the client, and in `status`.
fn assert_refusals_are_explained(cluster: &SecuredCluster) {
    cluster.run("produce shop-notes hello --user shop");
    cluster
        .run("consume shop-notes --user shop --group shop-trial")
        .assert_contains(&["hello"]);
    for forbidden in [
        "produce salaries raise --user shop",
        "consume salaries --user shop",
        "produce shop-notes forged --user reports",
        "consume shop-notes --user shop --group others",
    ] {
        cluster
            .try_run(forbidden)
            .assert_code(1)
            .assert_contains(&[CLIENT_REFUSED_CODE, "users:"]);
    }
    let wrong = cluster
        .client_settings("shop", "kcat")
        .replace("planted", "guessed");
    assert_kcat_is_refused(cluster, &wrong, "invalid credentials");
    cluster.run("status").assert_contains(&[
        CLIENT_REFUSED_CODE,
        "10.77.0.254 has a wrong name or password",
        "may not",
    ]);

    cluster.edit(SECRETS_FILE, "planted", "changed");
    cluster
        .try_run("consume shop-notes --user shop")
        .assert_code(1)
        .assert_contains(&[CLIENT_REFUSED_CODE]);
    cluster
        .try_run("plan --check")
        .assert_code(10)
        .assert_contains(&["login shop"]);
    cluster.edit(SECRETS_FILE, "changed", "planted");

    cluster.edit("inventory.yaml", "security: on\n", "");
    cluster.edit("inventory.yaml", USERS, "");
    cluster
        .try_run("deploy")
        .assert_code(6)
        .assert_contains(&["SDTD-SECURITY-01"]);
    cluster.edit(
        "inventory.yaml",
        "topics:",
        &format!("security: on\n{USERS}topics:"),
    );
}

/// Probes, gates, moves, changes of voters, a benchmark and a drill all use TLS.
fn assert_commands_work(cluster: &SecuredCluster) {
    cluster.run("check");
    cluster.run("groups describe shop-readers");
    cluster.run("top --json").assert_contains(&["shop-orders"]);
    cluster.run("bench --for 3 --rate 1M");
    cluster.change("scale --brokers 4 --controllers 5");
    cluster.change("scale --brokers 3 --controllers 3");
    cluster.run(&format!("drill run kill-leader --slack {}", slack()));
}

/// The program moves to a second login, and the first one is deleted.
fn rotate_password(cluster: &SecuredCluster, program: &mut ShopProgram) {
    let old = cluster.client_settings("shop", "kcat");
    cluster.edit(
        "inventory.yaml",
        "shop: { ",
        "shop: { logins: [shop, shop-2], ",
    );
    cluster.change("deploy");
    program.reconnect(&cluster.client_settings("shop-2", "python"));
    cluster.try_run("users delete shop").assert_code(2);
    cluster.edit("inventory.yaml", "[shop, shop-2]", "[shop-2]");
    assert!(
        cluster
            .status_codes()
            .contains(&UNKNOWN_LOGIN_CODE.to_owned())
    );
    run_kcat(cluster, &old, "kcat -L").assert_success();
    cluster.run("users delete shop");
    run_kcat(cluster, &old, "kcat -L -m 3").assert_code(1);
    assert!(!cluster.read(SECRETS_FILE).contains("planted"));
}
