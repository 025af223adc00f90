//! Cassandra's keyspaces as DataStax's driver writes and reads them, and their replicas.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use super::{Bench, ROUND_TRIP, cases};
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::random::seeded_rng;

/// A TTL that expires during a test, but only after a backup and a restore.
const SHORT_TTL: Duration = Duration::from_secs(240);

/// `cql` runs each line of its input on `n1`, and `keyspace NAME REPLICAS` prints a keyspace's DDL.
/// `fresh` drops the keyspaces `a` and `b`, and deletes the backups. `damage FILE OFFSET` overwrites
/// four bytes, and `await_cql` waits until the server answers.
fn cassandra_bench() -> Bench {
    let source = project_path("tests/fixtures/round-trip/Rows.java");
    Bench::new(&format!(
        r#"data() {{ echo local/tried/$1/var/lib/cassandra/server; }}
        nodetool() {{ host=$1; shift; sh local/tried/$host/etc/cassandra/nodetool.sh "$@"; }}
        cql() {{
            jars=$(cd local/tried/n1/opt/cassandra/lib && for jar in cassandra-driver* guava* failureaccess* slf4j-api* metrics-core*; do printf %s "$PWD/$jar:"; done)
            [ -e Rows.class ] || javac -proc:none -cp "$jars" -d . '{}'
            java -XX:TieredStopAtLevel=1 -Dslf4j.internal.verbosity=ERROR -cp ".:$jars" Rows $N1
        }}
        keyspace() {{ echo "create keyspace $1 with replication = {{'class': 'SimpleStrategy', 'replication_factor': $2}}"; }}
        damage() {{ printf XXXX | dd of=$1 bs=1 seek=$2 conv=notrunc 2>/dev/null; }}
        await_cql() {{ for _ in $(seq 90); do echo 'select key from system.local' | cql >/dev/null 2>&1 && return; sleep 2; done; false; }}
        fresh() {{ rm -rf bk; printf 'drop keyspace if exists %s\n' a b | cql; nodetool n1 clearsnapshot --all >/dev/null; }}"#,
        source.display()
    ))
}

fn services(settings: &str) -> String {
    format!(
        "services:\n  cassandra: {{ {settings}, heap: 512M, jvm: [-XX:TieredStopAtLevel=1, \
         -Dcassandra.skip_wait_for_gossip_to_settle=0, -Dcassandra.ring_delay_ms=5000] }}"
    )
}

pub fn unusual_keyspaces_are_restored_and_corruption_is_reported() {
    let bench = cassandra_bench();
    let _cluster = bench.deploy(&services("servers: [n1]"));
    bench.run_cases(cases![
        unusual_tables_are_restored_and_leave_no_snapshots,
        a_row_outlives_its_expiring_value,
        keyspace_init_resumes_after_a_failed_statement,
        a_corrupt_table_is_reported_and_the_others_are_backed_up,
        a_backup_of_large_blobs_does_not_crash_the_server,
    ]);
}

fn unusual_tables_are_restored_and_leave_no_snapshots(bench: &Bench) {
    bench.output(
        r#"fresh; { keyspace a 3; keyspace b 1; cat <<'END'; } | cql
        create table a.doc (id int primary key, scan blob, pdf blob)
        2500000 update a.doc set scan = ? where id = 1
        2500000 update a.doc set pdf = ? where id = 1
        create table a.flat (id int primary key, x text, y int) with compact storage
        insert into a.flat (id, x, y) values (1, 'x', 2)
        create table a.wide (id int, c int, x text, primary key (id, c)) with compact storage and clustering order by (c desc)
        insert into a.wide (id, c, x) values (1, 2, 'x')
        create table a.empty (id int primary key)
        create type b.place (city text, at vector<float, 2>)
        create table b."Odd" (id int primary key, p place, v vector<float, 2>, m map<text, int>, old int, gone text) with comment = 'a; ''b'''
        create index on b."Odd" (m)
        create custom index on b."Odd" (v) using 'StorageAttachedIndex'
        insert into b."Odd" (id, p, v, m, old, gone) values (1, {city: 'Nice', at: [1, 2]}, [1, 2], {'k': 7}, 5, 'x')
        alter table b."Odd" drop old
        alter table b."Odd" drop gone
        alter table b."Odd" add old int
END
        cat >queries <<'END'
        select * from a.doc
        select json * from a.flat
        select json * from a.wide
        select json * from b."Odd"
        select id from b."Odd" where m contains 7
        select id from b."Odd" order by v ann of [1, 2] limit 1
        select json table_name, comment, flags from system_schema.tables where keyspace_name in ('a', 'b')
END
        cql <queries >before; sdtd backup --to bk
        printf '%s\n' 'delete from a.doc where id = 1' 'insert into a.empty (id) values (1)' | cql"#,
    );

    bench.output("sdtd restore --from bk --replace --yes");

    bench.output("cql <queries | diff before -");
    let leftovers = "echo 'select id from a.empty' | cql; sdtd backup --to again >/dev/null
        find $(data n1) -path '*/snapshots/*' -o -name restoring -o -name 'sdtd_staged_*'";
    assert_eq!(bench.output(leftovers), "");
}

fn a_row_outlives_its_expiring_value(bench: &Bench) {
    bench.output(
        "fresh; { keyspace a 1; cat <<'END'; } | cql
        create table a.members (id int primary key, token_ text)
        insert into a.members (id) values (1)
        update a.members using ttl 90 set token_ = 't' where id = 1\nEND",
    );
    bench.output(ROUND_TRIP);

    let after_expiry =
        "while echo 'select token_ from a.members' | cql | grep -qx t; do sleep 5; done
        echo 'select * from a.members' | cql";
    assert_eq!(bench.output(after_expiry), "1|null\n");
}

fn keyspace_init_resumes_after_a_failed_statement(bench: &Bench) {
    let script =
        "CREATE KEYSPACE a WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1};
        USE a; -- as tutorials begin
        CREATE TABLE visits (id int PRIMARY KEY, n counter);
        UPDATE visits SET n = n + 1 WHERE id = 1;
        UPDATE visitz SET n = n + 1 WHERE id = 2;";
    bench.output("fresh");
    bench.cli.write("a.cql", script);
    bench.write_inventory(&services(
        "servers: [n1], keyspaces: { a: { replicas: 2 } }",
    ));
    bench
        .run("sdtd check")
        .assert_contains(&["can't have 2 replicas"]);

    bench.write_inventory(&services(
        "servers: [n1], keyspaces: { a: { init: a.cql } }",
    ));
    let failed = bench.run("sdtd deploy --yes").assert_code(1);
    failed.assert_contains(&["`init` of the keyspace a fails in line 5"]);
    bench
        .cli
        .write("a.cql", &script.replace("visitz", "visits"));
    bench.output("sdtd deploy --yes && sdtd plan --check");
    assert_eq!(
        bench.output("echo 'select * from a.visits' | cql"),
        "1|1\n2|1\n"
    );

    bench
        .run("fresh; sdtd verify")
        .assert_contains(&["the keyspace a was dropped or altered"]);
    bench.write_inventory(&services("servers: [n1]"));
    bench.output("sdtd deploy --yes");
}

fn a_corrupt_table_is_reported_and_the_others_are_backed_up(bench: &Bench) {
    bench.output(
        "fresh; { keyspace a 1; cat <<'END'; } | cql
        create table a.bad (id int primary key, x blob)
        create table a.good (id int primary key)
        50000 insert into a.bad (id, x) values (1, ?)
        insert into a.good (id) values (1)\nEND
        nodetool n1 flush a
        printf XXXX | dd of=$(ls $(data n1)/data/a/bad-*/*-Data.db) bs=1 seek=40000 conv=notrunc",
    );

    let backup = bench.run("sdtd backup --to bk").assert_code(1);
    backup.assert_contains(&["the table a.bad can't be read on n1", "a.good: 1"]);
    let status = bench.run("sdtd status").assert_code(4);
    status.assert_contains(&["a backup has found a corrupt SSTable of a.bad"]);

    // The server stops when a query reads the corrupt SSTable.
    bench.run("echo 'select * from a.bad' | cql || true; sleep 5; sdtd start --yes");
    let status = bench.run("sdtd status").assert_code(4);
    status.assert_contains(&["an SSTable of a.bad is corrupt", "--only a.bad --replace"]);
    bench.output("if echo 'select * from a.bad' | cql; then false; fi");

    // The backup lacks the table, so it must not replace it.
    let restore = "sdtd restore --from bk --replace --yes";
    bench.output("echo 'truncate a.good' | cql");
    let kept = bench.run(restore).assert_code(1);
    kept.assert_contains(&["so the table stays as it is"]);
    assert_eq!(bench.output("echo 'select * from a.good' | cql"), "1\n");

    bench.output("echo 'drop table a.bad' | cql; sleep 2; sdtd status");
    let emptied = bench.run(restore).assert_code(1);
    emptied.assert_contains(&["does not have all of a.bad, so it lacks rows"]);
}

fn a_backup_of_large_blobs_does_not_crash_the_server(bench: &Bench) {
    bench.output(
        "fresh; { keyspace a 1; echo 'create table a.photos (id int primary key, jpeg blob)'
        seq 500 | sed 's/.*/500000 insert into a.photos (id, jpeg) values (&, ?)/'; } | cql",
    );
    let backup = bench.run("sdtd backup --to bk").assert_success();
    backup.assert_contains(&["a.photos: 500"]);
    bench.output("sdtd status");
}

pub fn keyspaces_are_restored_over_damage_and_table_by_table() {
    let bench = cassandra_bench();
    let _cluster = bench.deploy(&services(
        "servers: [n1], config: { materialized_views_enabled: true, user_defined_functions_enabled: true, \
         dynamic_data_masking_enabled: true }",
    ));
    bench.run_cases(cases![
        names_that_describe_does_not_quote_are_restored,
        only_the_selected_table_is_replaced,
        changed_data_and_index_files_are_replaced,
        an_sstable_that_stops_the_server_is_replaced,
        a_refused_definition_does_not_cost_the_other_tables,
    ]);
}

fn names_that_describe_does_not_quote_are_restored(bench: &Bench) {
    bench.output(
        r#"fresh; { keyspace a 1; keyspace b 1; cat <<'END'; } | cql
        create type a.pair ("true" int, "false" boolean)
        create type a."date" (day int)
        create table a.t (id int primary key, "true" text, "false" int, "null" pair) with comment = 'true'
        insert into a.t (id, "true", "false", "null") values (1, 'x', 2, {"true": 3})
        alter table a.t drop "false"
        create index "false" on a.t ("true")
        create table a."true" ("true" int, c boolean, "false" int, primary key ("true", c))
        insert into a."true" ("true", c, "false") values (1, true, 2)
        create table a.flags (id int, c boolean, "true" int, primary key (id, c))
        create materialized view a."false" as select id, c, "true" from a.flags where id is not null and c = true primary key (c, id)
        insert into a.flags (id, c, "true") values (1, true, 7)
        insert into a.flags (id, c, "true") values (2, false, 8)
        create function a."json" (x boolean, y int) called on null input returns boolean language java as 'return "$$".isEmpty() || true;'
        create aggregate a."true" (int) sfunc "json" stype boolean initcond false
        create table b.later (id int primary key)
        insert into b.later (id) values (1)
END
        cat >queries <<'END'
        select json * from a.t where "true" = 'x'
        select json * from a."true"
        select json * from a."false"
        select a."true"(id) from a.t
        select type_name from system_schema.types where keyspace_name = 'a'
        select * from b.later
END
        cql <queries >before; sdtd backup --to bk; printf 'drop keyspace %s\n' a b | cql"#,
    );

    bench.output("sdtd restore --from bk --yes");

    bench.output("cql <queries | diff before -");
}

fn only_the_selected_table_is_replaced(bench: &Bench) {
    bench.output(
        "fresh; { keyspace a 1; cat <<'END'; } | cql
        create type a.city (name text)
        create type a.place (city frozen<city>)
        create table a.t (id int primary key, n int, p frozen<place>)
        create index on a.t (n)
        create materialized view a.by_n as select * from a.t where n is not null and id is not null primary key (n, id)
        create table a.t2 (id int primary key)
        insert into a.t (id, n, p) values (1, 7, {city: {name: 'Nice'}})\nEND
        sdtd backup --to bk; cql <<'END'
        delete from a.t where id = 1
        insert into a.t2 (id) values (2)
        create table a.added (id int primary key)\nEND",
    );
    let restore = "sdtd restore --from bk --only a.t --replace --yes >&2; cql <<'END'
        select p.city.name from a.t where n = 7
        select id from a.by_n
        select table_name from system_schema.tables where keyspace_name = 'a'\nEND";

    assert_eq!(bench.output(restore), "Nice\n1\nadded\nt\nt2\n");
    assert_eq!(bench.output("echo 'select * from a.t2' | cql"), "2\n");

    bench.output("echo 'drop keyspace a' | cql");
    assert_eq!(bench.output(restore), "Nice\n1\nt\n");
}

/// Fills tables of the keyspace `a` with an SSTable each, backs them up, and saves their rows.
fn back_up_tables(bench: &Bench, tables: &[(&str, &str)]) {
    bench.output("fresh; keyspace a 1 | cql; : >queries");
    for (table, options) in tables {
        bench.output(&format!(
            "{{ echo \"create table a.{table} (id int primary key, x blob) {options}\"
            seq 300 | sed 's/.*/200 insert into a.{table} (id, x) values (&, ?)/'; }} | cql
            echo 'select * from a.{table}' >>queries"
        ));
    }
    bench.output("cql <queries >before; sdtd backup --to bk");
}

/// Restores over damaged tables, each with its damaged file, and reads all rows.
fn assert_restored_over_damage(bench: &Bench, damaged: &[(&str, &str)]) {
    let restore = bench.run("sdtd restore --from bk --replace --yes");
    let mut restore = restore.assert_success();
    for (table, file) in damaged {
        restore = restore.assert_contains(&[
            &format!("the damaged table a.{table} is replaced"),
            "clearsnapshot -t sdtd-damaged",
        ]);
        bench.output(&format!(
            "grep -q XXXX $(data n1)/data/a/{table}-*/snapshots/sdtd-damaged/*-{file}"
        ));
    }

    bench.output(
        "cql <queries | diff before -; sdtd status
        sdtd restart --accept-unavailable --yes; nodetool n1 compact a; cql <queries | diff before -
        nodetool n1 clearsnapshot -t sdtd-damaged",
    );
    let leftovers = "grep -rl XXXX $(data n1)/data/a || true";
    assert_eq!(bench.output(leftovers), "");
}

fn changed_data_and_index_files_are_replaced(bench: &Bench) {
    let uncompressed = "with compression = {'enabled': false}";
    let tables = [("packed", ""), ("plain", uncompressed), ("keyed", "")];
    back_up_tables(bench, &tables);
    let damaged = [
        ("packed", "Data.db"),
        ("plain", "Data.db"),
        ("keyed", "Index.db"),
    ];
    for (table, file) in damaged {
        bench.output(&format!("damage $(data n1)/data/a/{table}-*/*-{file} 1000"));
    }

    assert_restored_over_damage(bench, &damaged);
}

fn an_sstable_that_stops_the_server_is_replaced(bench: &Bench) {
    back_up_tables(bench, &[("read", ""), ("opened", "")]);
    // The server stops at the compaction, and would stop again when it opens the other table.
    bench.output(
        "damage $(data n1)/data/a/read-*/*-Data.db 1000; damage $(data n1)/data/a/opened-*/*-Statistics.db 40
        nodetool n1 compact a read || true; sleep 5; sdtd start --yes || true; await_cql",
    );
    let backup = bench.run("sdtd backup --to later").assert_code(1);
    backup.assert_contains(&["the table a.opened can't be read on n1"]);

    assert_restored_over_damage(bench, &[("read", "Data.db"), ("opened", "Statistics.db")]);
}

fn a_refused_definition_does_not_cost_the_other_tables(bench: &Bench) {
    bench.output(
        "fresh; { keyspace a 1; keyspace b 1; cat <<'END'
        create table a.masked (id int primary key, pin int masked with default)
        create table a.viewed (id int primary key, n int)
        create materialized view a.by_n as select * from a.viewed where n is not null and id is not null primary key (n, id)
        create table a.z (id int primary key)
        create table b.z (id int primary key)\nEND
        printf 'insert into %s (id) values (1)\\n' a.masked a.viewed a.z b.z; } | cql
        sdtd backup --to bk; printf 'truncate %s\\n' a.z b.z | cql
        printf 'insert into %s (id) values (2)\\n' a.masked a.viewed | cql",
    );
    // Without their settings, masks and views go on working, but can't be created.
    bench.write_inventory(&services("servers: [n1]"));
    bench.output("sdtd deploy --accept-unavailable --yes");
    let restore = "sdtd restore --from bk --replace --yes";
    let count = |tables: &str| {
        bench.output(&format!(
            "printf 'select count(*) from %s\\n' {tables} | cql"
        ))
    };

    let over_live = bench.run(restore).assert_code(1);
    over_live.assert_contains(&[
        "the table a.masked can't be restored",
        "that would lose the materialized view a.by_n",
    ]);
    assert_eq!(count("a.masked a.viewed a.by_n a.z b.z"), "2\n2\n0\n1\n1\n");

    bench.output("printf 'drop keyspace %s\\n' a b | cql");
    let into_empty = bench.run(restore).assert_code(1);
    into_empty.assert_contains(&["the materialized view a.by_n can't be restored"]);
    assert_eq!(count("a.viewed a.z b.z"), "1\n1\n1\n");
}

/// With two servers and one replica, a row and its view's row are often on different servers.
pub fn a_view_over_a_large_row_gets_all_rows() {
    let bench = cassandra_bench();
    let _cluster = bench.deploy(&services(
        "servers: 2, config: { materialized_views_enabled: true }",
    ));
    bench.output(
        "{ keyspace a 1; cat <<'END'
        create table a.doc (id int primary key, owner int, scan blob, pdf blob, pages map<int, blob>)
        create materialized view a.by_owner as select * from a.doc where owner is not null and id is not null primary key (owner, id)
        insert into a.doc (id) values (0)\nEND
        seq 200 | sed 's/.*/insert into a.doc (id, owner) values (&, 1000&)/'
        printf '1500000 update a.doc set pages[%s] = ? where id = 2\\n' 1 2 3 4
        for id in 1 3 4 5; do printf \"2500000 update a.doc set %s = ? where id = $id\\n\" scan pdf; done; } | cql
        echo 'select * from a.by_owner' | cql >before; sdtd backup --to bk; echo 'drop keyspace a' | cql",
    );

    bench.output("sdtd restore --from bk --yes");

    bench.output("echo 'select * from a.by_owner' | cql | diff before -");

    // Now a single value is too large for a mutation.
    bench.write_inventory(&services(
        "servers: 2, config: { materialized_views_enabled: true, commitlog_segment_size: 4MiB }",
    ));
    bench.output("echo 'drop keyspace a' | cql; sdtd deploy --accept-unavailable --yes");
    let restore = bench.run("sdtd restore --from bk --yes").assert_code(1);
    restore.assert_contains(&["the materialized view a.by_owner is not complete"]);
}

pub fn losing_a_sole_replica_needs_accept_loss() {
    let bench = cassandra_bench();
    let _cluster = bench.deploy(&services("servers: 1"));
    bench.output(
        "for name in a b; do keyspace $name 1; echo \"create table $name.t (id int primary key)\"
            seq 100 | sed \"s/.*/insert into $name.t (id) values (&)/\"
        done | cql",
    );
    let count = |table: &str| bench.output(&format!("echo 'select count(*) from {table}' | cql"));

    let scaled = bench
        .run("sdtd scale --cassandras 2 --yes")
        .assert_success();
    scaled.assert_contains(&["these data have a single copy"]);
    let restart = bench.run("sdtd restart --yes").assert_code(6);
    restart.assert_contains(&["--accept-unavailable"]);

    // `n1` still has the rows that it has handed over. They must not come back after a deletion.
    bench.output(
        "{ echo 'alter table a.t with gc_grace_seconds = 0'; seq 10 | sed 's/.*/delete from a.t where id = &/'; } | cql
        sleep 1; nodetool n2 flush a; nodetool n2 compact a; sdtd backup --to bk",
    );

    bench.write_inventory(&services("servers: 2, keyspaces: { b: {} }"));
    bench.output("sdtd deploy --yes; sdtd stop --only n2 --yes; rm -r $(data n2)");
    let backup = bench.run("sdtd backup --to partial").assert_code(1);
    backup.assert_contains(&["n2 gave no data, and has the only copy of a part of a"]);
    let refused = bench.run("sdtd replace n2 --yes").assert_code(6);
    refused.assert_contains(&["n2 had the only copy", "`--accept-loss a`"]);

    bench.output("sdtd replace n2 --accept-loss a --yes");
    assert_eq!(count("b.t"), "100\n");
    assert_ne!(count("a.t"), "90\n");

    bench.output("sdtd restore --from bk --replace --yes && sdtd verify");
    assert_eq!([count("a.t"), count("b.t")], ["90\n", "100\n"]);
}

/// Returns CQL that fills tables of random columns, and the queries that show all about them.
fn random_tables() -> (String, String) {
    const COLUMNS: [(&str, &[&str]); 8] = [
        ("text", &["''", "'é 😀'", "'it''s'"]),
        ("blob", &["0x", "0x00ff", "?"]),
        ("double", &["NaN", "-0.0", "1e-300"]),
        ("decimal", &["1.10", "1e40"]),
        ("set<int>", &["{1, 2}", "{}", "NAME + {3}", "NAME - {1}"]),
        (
            "list<text>",
            &["['a', 'a']", "NAME + ['z']", "['y'] + NAME"],
        ),
        (
            "map<int, text>",
            &["{1: 'a'}", "NAME + {2: 'b'}", "NAME - {1}"],
        ),
        ("tuple<int, text>", &["(1, null)", "(2, 'b')"]),
    ];
    let mut random = seeded_rng();
    let (mut script, mut queries) = (String::new(), String::new());
    for table in ["a.t0", "a.t1", "b.t2", "b.t3"] {
        let columns: Vec<_> = (0..4).map(|_| COLUMNS[random.usize(..8)]).collect();
        let [c0, c1, c2, c3] = [0, 1, 2, 3].map(|n| columns[n].0);
        let order = ["asc", "desc"][random.usize(..2)];
        writeln!(
            script,
            "create table {table} (p int, r int, c0 {c0} static, c1 {c1}, c2 {c2}, c3 {c3}, primary key (p, r)) \
             with clustering order by (r {order})\n\
             create table {table}n (p int primary key, n counter)"
        )
        .unwrap();

        for _ in 0..300 {
            let (p, r, column) = (random.u8(..20), random.u8(..8), random.usize(..4));
            let ttl = [0, 0, SHORT_TTL.as_secs(), 10_005_000][random.usize(..4)];
            let row = format!("p = {p} and r = {r}");
            let key = if column == 0 {
                format!("p = {p}")
            } else {
                row.clone()
            };
            let values = columns[column].1;
            let value = values[random.usize(..values.len())].replace("NAME", &format!("c{column}"));
            let bytes = if value == "?" { "1000000 " } else { "" };
            let statement = match random.u8(..20) {
                0 => format!("delete from {table} where {row}"),
                1 => format!("delete from {table} where p = {p} and r > {r}"),
                2 => format!("delete c{column} from {table} where {key}"),
                3 if r == 0 => format!("delete from {table} where p = {p}"),
                3..=5 => format!(
                    "update {table}n set n = n + {} where p = {p}",
                    random.i8(..)
                ),
                6..=8 => format!("insert into {table} (p, r) values ({p}, {r}) using ttl {ttl}"),
                _ => format!(
                    "{bytes}update {table} using ttl {ttl} set c{column} = {value} where {key}"
                ),
            };
            writeln!(script, "{statement}").unwrap();
        }

        // The remaining time of the long TTL is rounded, so that it stays the same for an hour.
        let details = columns.iter().enumerate().map(|(n, (kind, _))| {
            let is_collection = ["set", "list", "map"]
                .iter()
                .any(|name| kind.starts_with(name));
            let ttl = if is_collection {
                String::new()
            } else {
                format!(", ttl(c{n}) / 10000")
            };
            format!(", c{n}, writetime(c{n}){ttl}")
        });
        let details: String = details.collect();
        writeln!(
            queries,
            "select p, r{details} from {table}\nselect * from {table}n"
        )
        .unwrap();
    }
    (script, queries)
}

pub fn random_keyspaces_round_trip_to_fewer_servers() {
    let [source, target] = [cassandra_bench(), cassandra_bench()];
    let _source = source.deploy(&services("servers: 2"));
    let _target = target.deploy(&services("servers: 1, datacenter: datacenter1"));
    let (script, queries) = random_tables();
    source.cli.write("fill.cql", &script);
    for bench in [&source, &target] {
        bench.cli.write("queries.cql", &queries);
    }

    // Flush halfway, so that tombstones also shadow rows of another SSTable.
    source.output(
        r#"{ keyspace a 1; echo "create keyspace b with replication = {'class': 'NetworkTopologyStrategy', 'dc1': 2}"; } | cql
        split -n l/2 fill.cql part; cql <partaa; nodetool n1 flush; cql <partab"#,
    );
    let filled = Instant::now();
    source.output("sdtd backup --to bk");
    let backup = source.cli.path("bk");
    target.output(&format!("sdtd restore --from '{}' --yes", backup.display()));

    let before = target.wait_until_same_as(&source, "cql <queries.cql");
    std::thread::sleep(SHORT_TTL.saturating_sub(filled.elapsed()));
    let after = target.wait_until_same_as(&source, "cql <queries.cql");
    assert_ne!(
        before, after,
        "the restore took longer than the times to live"
    );
}

pub fn a_gigabyte_is_restored_while_a_client_works() {
    let bench = cassandra_bench();
    let _cluster = bench.deploy(&services("servers: [n1]"));
    bench.output(
        "{ keyspace a 1; echo 'create table a.photos (id int primary key, jpeg blob)'
        seq 2100 | sed 's/.*/500000 insert into a.photos (id, jpeg) values (&, ?)/'; } | cql
        echo 'select * from a.photos' | cql >before",
    );
    // The client ends at its first failed request.
    let start_client = |table: &str| {
        bench.start(&format!(
            "rm -f enough; until [ -e enough ]; do sleep 0.1; echo 'select * from {table} where id = 1'
                echo '1000 insert into {table} (id, jpeg) values (0, ?)'; done | cql | wc -l"
        ))
    };

    for (command, table) in [
        ("backup --to bk", "a.photos"),
        // A restore replaces the keyspaces of its backup, so the client uses another keyspace.
        ("restore --from bk --replace --yes", "b.photos"),
    ] {
        let client = start_client(table);
        let took = bench.run(&format!("sdtd {command}")).assert_success().took;
        bench.output("touch enough");
        let reads = client.wait(took.as_secs() + 60).assert_success();
        assert_eq!(reads.stderr, "");
        report_progress(&format!(
            "{command}: {took:.0?}, beside {} reads",
            reads.stdout.trim()
        ));
        bench.output(
            "{ keyspace 'if not exists b' 1; echo 'create table if not exists b.photos (id int primary key, jpeg blob)'
            echo 'insert into b.photos (id) values (1)'; } | cql",
        );
    }
    bench.output("echo 'select * from a.photos' | cql | grep -v '^0|' | diff before -");
}
