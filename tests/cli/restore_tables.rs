//! Restores of single tables, over damage, and onto a new cluster, with the services `shelf` and
//! `reader` in `tests/fixtures/backup`.

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::golden::project_path;

/// `put TABLE LINE` writes a table, and `show` prints all tables.
const PRELUDE: &str = r#"data=local/c/a/var/lib/shelf/server
    put() { mkdir -p $data/tables; echo "$2" >$data/tables/$1; }
    show() { (cd $data/tables; echo $(grep -H . *)); }
    sdtd() { command sdtd "$@" --yes; }"#;

/// A deployed cluster whose tables `log.events`, `shop.orders` and `shop.users` have the line
/// `old`. It is destroyed when dropped.
struct Shelf(Cli);

impl Shelf {
    fn deploy() -> Self {
        let shelf = Self(Cli::new());
        shelf.0.write_inventory(
            "cluster: c\nhosts: { a: { connection: local, address: 127.0.9.5 } }\n\
             services: { shelf: {}, reader: {} } # ${NOTE:-none}\n",
        );
        let fill = "for table in log.events shop.orders shop.users; do put $table old; done";
        shelf.run(&format!("sdtd deploy; {fill}")).assert_success();
        shelf
    }

    fn run(&self, script: &str) -> CommandOutput {
        let mut shell = self.0.shell(&format!("{PRELUDE}\n{script}"));
        shell.env("SDTD_TEMPLATES", project_path("tests/fixtures/backup"));
        run_with_timeout(&mut shell, 600)
    }

    #[track_caller]
    fn assert_tables(&self, expected: &str) {
        assert_eq!(self.run("show").stdout.trim(), expected);
    }
}

impl Drop for Shelf {
    fn drop(&mut self) {
        self.run("sdtd destroy");
    }
}

#[test]
fn a_dropped_table_comes_back_alone_from_the_newest_backup_that_has_it() {
    let shelf = Shelf::deploy();
    let accident = "sdtd backup --to bk; rm $data/tables/shop.orders; put shop.users new
        put log.events new; sdtd backup --to bk";
    shelf.run(accident).assert_success();

    shelf
        .run("sdtd restore --from bk --only shop.orders")
        .assert_success()
        .assert_contains(&[
            "is newer, but lacks these data",
            "only shop.orders of shelf",
        ]);
    shelf.assert_tables("log.events:new shop.orders:old shop.users:new");

    let refused = shelf.run("put shop.users newer; sdtd restore --from bk --only shelf:shop");
    refused
        .assert_code(6)
        .assert_contains(&["has shop.orders: 1, shop.users: 1"]);
    shelf
        .run("sdtd restore --from bk --only users")
        .assert_code(2)
        .assert_contains(&["shelf:shop.users"]);
    shelf
        .run("sdtd backup --to bk --only shelf:shop")
        .assert_code(2)
        .assert_contains(&["a backup saves whole services"]);
}

#[test]
fn tables_that_fail_their_trial_are_named_and_do_not_cost_the_others() {
    let shelf = Shelf::deploy();
    let script = "put log.events poison; put shop.orders lossy; sdtd backup --to bk
        for table in log.events shop.orders shop.users; do put $table new; done";
    shelf.run(script).assert_success();
    let named = [
        "the table log.events is poisoned",
        "shop.orders does not come back as it was: 0 instead of 1",
    ];

    let rehearsed = shelf.run("sdtd backup --verify bk").assert_code(1);
    rehearsed.assert_contains(&named);
    shelf
        .run("sdtd backup --verify bk --only shop.users")
        .assert_success();
    shelf
        .run("sdtd restore --from bk --replace --only log")
        .assert_code(1)
        .assert_contains(&[named[0], "nothing was changed"]);

    let restored = shelf.run("sdtd restore --from bk --replace").assert_code(1);
    restored
        .assert_contains(&named)
        .assert_contains(&["not restored completely", "is kept in"]);
    shelf.assert_tables("log.events:new shop.orders:new shop.users:old");
    shelf.run("sdtd status").assert_success();
}

#[test]
#[ignore = "slow"]
fn a_store_that_can_be_neither_counted_nor_saved_is_restored() {
    let shelf = Shelf::deploy();
    let damage = "sdtd backup --to bk --only shelf; put shop.users garbage; touch $data/damaged";
    shelf.run(damage).assert_success();

    let unlimited = shelf.run("sdtd restore --from bk").assert_code(2);
    unlimited.assert_contains(&["add `--only shelf`"]);
    let refused = shelf
        .run("sdtd restore --from bk --only shelf")
        .assert_code(6);
    refused.assert_contains(&["shelf has damaged data", "a page is damaged"]);

    shelf
        .run("sdtd restore --from bk --only shelf --replace && sdtd status")
        .assert_success()
        .assert_contains(&["not in the copy of the present data"]);
    shelf.assert_tables("log.events:old shop.orders:old shop.users:old");
}

#[test]
fn a_backup_alone_brings_back_the_inventory_and_a_key_with_its_database() {
    let shelf = Shelf::deploy();
    let key_in_use = || shelf.run("cat local/c/a/etc/reader/key").stdout;
    let key = key_in_use();
    let loss = "sdtd backup --to bk; sdtd destroy; rm inventory.yaml
        cp bk/*/inventory.yaml .; grep -q NOTE inventory.yaml; sdtd deploy";
    shelf.run(loss).assert_success();

    shelf
        .run("sdtd restore --from bk --only log")
        .assert_success();
    assert_ne!(key_in_use(), key);

    // The first restore leaves the state of one that is killed before it starts the clients.
    let restored = shelf
        .run("sdtd restore --from bk --replace --no-start; sdtd restore --from bk --replace")
        .assert_success()
        .assert_contains(&["restore the secret_key of reader"]);
    assert_eq!(
        restored.combined().matches(": sdtd deploy").count(),
        2,
        "{restored}"
    );
    assert!(!restored.combined().contains(key.trim()), "{restored}");
    shelf.run("sdtd deploy").assert_success();
    assert_eq!(key_in_use(), key);

    let again = "sdtd destroy; sdtd deploy; sdtd restore --from bk; sdtd plan --check; sdtd status";
    shelf.run(again).assert_success();
    assert_eq!(key_in_use(), key);
}
