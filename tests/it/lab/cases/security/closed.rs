//! A cluster that starts closed: sdtd's commands, users, bad input, and the search for secrets.

use std::os::unix::fs::PermissionsExt as _;

use crate::lab::Done;
use crate::lab::hosts::Lab;
use crate::lab::load::slack;

use super::cluster::{SECRETS, SecuredCluster, USERS};
use super::leaks::{ProcessWatch, expect_no_leaks};
use super::programs::{ShopProgram, expect_printed_settings_work, run_kcat};

/// The password that the operator chooses. It has characters that each kind of client needs escaped.
const GIVEN_PASSWORD: &str = r#"planted"=;$pass#word"#;
/// The codes of a refused client, and of a login that the inventory does not list.
const REFUSED: &str = "SDTD-SECURITY-07";
const UNKNOWN_LOGIN: &str = "SDTD-SECURITY-08";

/// Deploys with `security: on`, and uses the cluster.
pub fn closed(lab: &mut Lab) -> Done {
    let services = "services: { kafka: { version: 4.1.1, controllers: 3, brokers: 3 } }";
    let keys = format!("security: on\ndrills: allowed\n{services}\n{USERS}");
    let cluster = SecuredCluster::new(lab, &keys);
    let secrets = format!("passwords: {{ shop: '{GIVEN_PASSWORD}' }}\n");
    let path = cluster.laptop.write(SECRETS, &secrets);
    cluster
        .try_run("deploy")
        .expect(2)
        .says(&["SDTD-SECURITY-04"]);
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).expect("a file");

    let processes = ProcessWatch::start();
    cluster.change("deploy").says(&["SDTD-SECURITY-10"]);
    expect_printed_settings_work(&cluster, lab);
    expect_refusals_are_explained(&cluster);
    let mut program = ShopProgram::start(&cluster, &cluster.client_settings("shop", "python"));
    expect_commands_work(&cluster);
    cluster.expect_ports_as_promised(lab);
    cluster.run("bundle --out bundle.tar");
    expect_no_leaks(&cluster, lab, processes);
    rotate_password(&cluster, &mut program);
    program.finish();
    cluster.run("destroy");
    assert_eq!(lab.on("pi1", "find /etc -name '*.key.pem'"), "");
    Done::Passed
}

/// A wrong password and a missing permission are named to the client, and in `status`.
fn expect_refusals_are_explained(cluster: &SecuredCluster) {
    cluster.run("produce shop-notes hello --user shop");
    cluster
        .run("consume shop-notes --user shop --group shop-trial")
        .says(&["hello"]);
    for forbidden in [
        "produce salaries raise --user shop",
        "consume salaries --user shop",
        "produce shop-notes forged --user reports",
        "consume shop-notes --user shop --group others",
    ] {
        cluster
            .try_run(forbidden)
            .expect(1)
            .says(&[REFUSED, "users:"]);
    }
    let wrong = cluster
        .client_settings("shop", "kcat")
        .replace("planted", "guessed");
    run_kcat(cluster, &wrong, "kcat -L -m 3").expect(1);
    cluster.run("status").says(&[
        REFUSED,
        "10.77.0.254 has a wrong name or password",
        "may not",
    ]);

    cluster.edit(SECRETS, "planted", "changed");
    cluster
        .try_run("consume shop-notes --user shop")
        .expect(1)
        .says(&[REFUSED]);
    cluster
        .try_run("plan --check")
        .expect(10)
        .says(&["login shop"]);
    cluster.edit(SECRETS, "changed", "planted");

    cluster.edit("inventory.yaml", "security: on\n", "");
    cluster.edit("inventory.yaml", USERS, "");
    cluster
        .try_run("deploy")
        .expect(6)
        .says(&["SDTD-SECURITY-01"]);
    cluster.edit(
        "inventory.yaml",
        "topics:",
        &format!("security: on\n{USERS}topics:"),
    );
}

/// Probes, gates, moves, changes of voters, a benchmark and a drill all use TLS.
fn expect_commands_work(cluster: &SecuredCluster) {
    cluster.run("check");
    cluster.run("groups describe shop-readers");
    cluster.run("top --json").says(&["shop-orders"]);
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
    cluster.try_run("users delete shop").expect(2);
    cluster.edit("inventory.yaml", "[shop, shop-2]", "[shop-2]");
    assert!(cluster.status_codes().contains(&UNKNOWN_LOGIN.to_owned()));
    run_kcat(cluster, &old, "kcat -L").expect(0);
    cluster.run("users delete shop");
    run_kcat(cluster, &old, "kcat -L -m 3").expect(1);
    assert!(!cluster.read(SECRETS).contains("planted"));
}
