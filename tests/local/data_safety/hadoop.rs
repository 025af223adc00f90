//! HDFS's files and HBase's tables as their own clients write and read them.

use std::time::{Duration, Instant};

use super::{Bench, cases};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;

/// A TTL that expires during a test, but only after a backup and a restore.
const SHORT_TTL: Duration = Duration::from_secs(400);

const ZOOKEEPER_AND_HDFS: &str = "x: { jvm: &quick [-XX:TieredStopAtLevel=1] }
services:
  zookeeper: { servers: [n1], heap: 64M, jvm: *quick }
  hdfs: { namenodes: [n1], datanodes: [n1], heap: 128M, jvm: *quick,
    config: { dfs.namenode.checkpoint.txns: 100, dfs.namenode.checkpoint.check.period: 90 } }";
const HBASE_OPTIONS: &str = "masters: [n1], regionservers: [n1], heap: 256M, jvm: *quick";

/// `tables` is HBase's Java client, and `rest PATH ARGUMENT…` is curl at the REST server.
/// `damage BYTES` overwrites a part of the only block of that size.
fn hadoop_bench() -> Bench {
    let source = project_path("tests/fixtures/round-trip/Tables.java");
    Bench::new(&format!(
        r#"[ ! -e local/tried/n1/env.sh ] || . local/tried/n1/env.sh
        tables() (
            SDTD_INSTANCE=x; . local/tried/n1/etc/hbase/tools/run.sh
            CLASSES=$(compile_java "$JARS" "$DATA" '{}') && run Tables "$@"
        )
        rest() {{ path=$1; shift; curl -sSf --noproxy '*' "http://$N1:16080/$path" "$@"; }}
        damage() {{ printf XXXX | dd of=$(find local/tried/n1/var -name 'blk_*' -size $1c) bs=1 seek=50000 conv=notrunc; }}"#,
        source.display()
    ))
}

pub fn files_and_tables_are_restored_and_corruption_is_reported() {
    let bench = hadoop_bench();
    let _cluster = bench.deploy(&format!(
        "{ZOOKEEPER_AND_HDFS}\n  hbase: {{ {HBASE_OPTIONS} }}\n  hbase-gateway: {{ thrift: [n1], rest: [n1], jvm: *quick }}"
    ));
    bench.run_cases(cases![
        a_file_keeps_its_block_size,
        a_corrupt_file_is_reported_and_the_others_are_backed_up,
        happybase_and_curl_share_a_table,
        an_unreadable_table_is_reported_and_the_others_are_backed_up,
        a_single_namenode_writes_checkpoints,
    ]);
}

fn a_file_keeps_its_block_size(bench: &Bench) {
    bench.output(
        "head -c 3M /dev/zero | hdfs dfs -Ddfs.blocksize=1m -put - /blocks
        sdtd backup --only hdfs --to blocks; sdtd restore --only hdfs --from blocks --replace --yes",
    );
    assert_eq!(bench.output("hdfs dfs -stat %o /blocks"), "1048576\n");
    bench.output("hadoop fs -rm /blocks");
}

fn a_corrupt_file_is_reported_and_the_others_are_backed_up(bench: &Bench) {
    bench.output(
        "mkdir data; head -c 100001 /dev/urandom >data/bad; echo kept >data/good; hdfs dfs -put data /; damage 100001",
    );

    let backup = bench
        .run("sdtd backup --only hdfs --to corrupt")
        .assert_code(1);
    backup.assert_contains(&["the file /data/bad can't be read", "/data files: 1"]);
    let status = bench.run("sdtd status").assert_code(4);
    status.assert_contains(&["blocks are missing or corrupt"]);

    bench
        .output("hdfs dfs -rm /data/good; sdtd restore --only hdfs --from corrupt --replace --yes");
    assert_eq!(bench.output("hdfs dfs -cat '/data/*'"), "kept\n");
    bench.output("sdtd status");
}

fn happybase_and_curl_share_a_table(bench: &Bench) {
    let output = bench.output(
        r#"pip3 install --quiet --target packages happybase==1.3.0 setuptools==80.9.0 >&2
        PYTHONPATH=packages python3 -c "
import happybase
connection = happybase.Connection('$N1')
connection.create_table('visits', {'f': {}})
connection.table('visits').put(b'ada', {b'f:page': b'/home'})"
        rest visits/ada/f:page -H 'Accept: application/octet-stream'"#,
    );
    assert_eq!(output, "/home");
}

fn an_unreadable_table_is_reported_and_the_others_are_backed_up(bench: &Bench) {
    bench.output(
        r#"for table in bad good; do
            rest $table/schema -X PUT -H 'Content-Type: application/json' -d '{"ColumnSchema": [{"name": "f"}]}'
            echo kept | rest $table/row/f:c -X PUT -H 'Content-Type: application/octet-stream' --data-binary @-
        done
        head -c 200000 /dev/urandom | rest bad/large/f:c -X PUT -H 'Content-Type: application/octet-stream' --data-binary @-
        sdtd backup --only hbase --to intact; damage $(hdfs dfs -stat %b '/hbase/data/default/bad/*/f/*')"#,
    );

    let backup = bench
        .run("sdtd backup --only hbase --to partial")
        .assert_code(1);
    backup.assert_contains(&["the table bad can't be read", "good: 1"]);

    bench.output(
        "rest bad/schema -X DELETE; sdtd restore --only hbase --from intact --replace --yes",
    );
    let length = "rest bad/large/f:c -H 'Accept: application/octet-stream' | wc -c";
    assert_eq!(bench.output(length), "200000\n");
    assert_eq!(
        bench.output("hdfs dfs -find /hbase -name '*sdtd-[bu]*'"),
        ""
    );
}

fn a_single_namenode_writes_checkpoints(bench: &Bench) {
    bench.output("hdfs dfs -mkdir $(seq -f /folder%g 101)");
    wait_for("an image after the first hundred changes", 200, || {
        let images =
            bench.output("find local/tried/n1/var -path '*/namenode/*' -name 'fsimage_*[0-9]'");
        let has_changes = images.lines().any(|path| !path.ends_with("0000"));
        has_changes.then_some(()).ok_or(images)
    });
}

pub fn random_tables_round_trip_to_another_host() {
    let [source, target] = [hadoop_bench(), hadoop_bench()];
    let services = format!("{ZOOKEEPER_AND_HDFS}\n  hbase: {{ {HBASE_OPTIONS} }}");
    let _source = source.deploy(&services);
    let _target = target.deploy(&services);

    let (seed, ttl) = (sdtd_testkit::random_seed() >> 1, SHORT_TTL.as_secs());
    source.output(&format!("tables fill {seed} {ttl}"));
    let filled = Instant::now();
    source.output("sdtd backup --only hbase --to bk");
    let backup = source.cli.path("bk");
    target.output(&format!(
        "sdtd restore --only hbase --from '{}' --yes",
        backup.display()
    ));

    let before = target.wait_until_same_as(&source, "tables show");
    // Restored tables are links to files in the archive, which a backup must follow too.
    target.output("sdtd backup --only hbase --to again; sdtd restore --only hbase --from again --replace --yes");
    std::thread::sleep(SHORT_TTL.saturating_sub(filled.elapsed()));
    let after = target.wait_until_same_as(&source, "tables show");
    assert_ne!(
        before, after,
        "the restore took longer than the times to live"
    );
}
