//! A copy of the inventory that has not seen a teammate's deploy, on local hosts.

use crate::support::cli::sdtd_path;
use crate::support::pty::converse;
use crate::support::team::{INVENTORY, Team};

/// Returns the folder of two local hosts, and an inventory's lines for them.
fn local_host(number: u8) -> (tempfile::TempDir, String) {
    let root = tempfile::tempdir().unwrap();
    let host = |name: &str, n: u8| {
        let root = root.path().join(name);
        format!(
            "  {name}: {{ connection: local, address: 127.0.21.{n}, root: {} }}\n",
            root.display()
        )
    };
    let text = format!(
        "cluster: c\nhosts:\n{}{}",
        host("a", number),
        host("b", number + 1)
    );
    (root, text)
}

#[test]
fn a_teammate_is_told_of_a_deploy_and_cannot_undo_it_by_accident() {
    let (_root, hosts) = local_host(1);
    Team::start(&hosts).assert_that_an_old_copy_undoes_nothing();
}

#[test]
fn an_unseen_deploy_is_undone_only_after_the_clusters_name_is_typed() {
    let (_root, hosts) = local_host(3);
    let team = Team::start(&hosts);
    let Team(ada, bo) = &team;
    bo.run("status").assert_success();
    ada.edit("'0'", "'1'");
    ada.assert_deploys_unasked();

    let script = format!("USER=bo {} deploy {INVENTORY} --templates my", sdtd_path());
    converse(&bo.cli, &script, &[("Type the cluster's name", "y\n")]);
    ada.run("plan --check").assert_success();
    converse(&bo.cli, &script, &[("Type the cluster's name", "c\n")]).assert_success();
    ada.run("deploy")
        .assert_code(6)
        .assert_contains(&["by bo on"]);
}

#[test]
fn a_script_with_a_new_home_for_each_run_takes_back_its_own_change() {
    let (_root, hosts) = local_host(5);
    let team = Team::start(&hosts);
    let script = &team.0;
    for (old, new) in [("'0'", "'1'"), ("'1'", "'0'")] {
        std::fs::remove_dir_all(script.cli.path("state")).unwrap();
        script.edit(old, new);
        script.assert_deploys_unasked();
    }
}

#[test]
fn an_old_copy_of_an_apps_file_undoes_nothing() {
    let (_root, hosts) = local_host(7);
    let team = Team::start(&hosts);
    let Team(ada, bo) = &team;
    for operator in [ada, bo] {
        operator.edit(
            "services:",
            "apps:\n  nap: { from: nap, run: sh nap.sh }\nservices:",
        );
        operator.cli.write("team/nap/nap.sh", "exec sleep 900\n");
    }
    ada.assert_deploys_unasked();
    ada.cli.write("team/nap/nap.sh", "exec sleep 901\n");
    ada.assert_deploys_unasked();
    for command in ["deploy", "rollback"] {
        bo.run(command).assert_code(6).assert_contains(&["nap.sh"]);
    }
}
