//! Clients of HBase.

use std::time::{Duration, Instant};

use crate::support::lab::Lab;

use super::find_host_with_unit;
use super::hdfs::as_user;

/// A small Java client, since HBase's own shell is not in the package from Maven.
const CLIENT_SOURCE: &str = include_str!("Rows.java");

/// Starts a client that writes rows, numbered from `first`, until [`stop_writer`] is called.
pub fn start_writer(lab: &Lab, host: &str, first: u64) {
    let client = client_script(&format!("until /tmp/rows-stop {first}"));
    let client = sdtd_model::format::shell::quote(&client);
    let script =
        format!("rm -f /tmp/rows-stop; setsid sh -c {client} >/tmp/rows.said 2>&1 </dev/null &");
    lab.on(host, &script);
}

/// Stops the client, and returns its output once it has read back all acknowledged rows.
pub fn stop_writer(lab: &Lab, host: &str) -> String {
    lab.on(host, "touch /tmp/rows-stop");
    let until = Instant::now() + Duration::from_secs(600);
    while lab.try_on(host, "grep '^rows ' /tmp/rows.said").code != Some(0) {
        assert!(Instant::now() < until, "the client does not end");
        std::thread::sleep(Duration::from_secs(1));
    }
    lab.on(host, "tail -n 40 /tmp/rows.said")
}

/// Returns a region server's ZooKeeper session timeout: the requested value, capped by ZooKeeper's
/// `maxSessionTimeout`.
pub fn read_session_timeout(lab: &Lab) -> Duration {
    let number = |host: &str, script: &str| -> u64 { lab.on(host, script).trim().parse().unwrap() };
    let maximum = "sed -n 's/^maxSessionTimeout=//p' /etc/zookeeper/zoo.cfg";
    let maximum = number(find_host_with_unit(lab, "zookeeper-server"), maximum);
    let requested = r"sed -n 's|.*<name>zookeeper.session.timeout</name><value>\([0-9]*\)<.*|\1|p' /etc/hbase/regionserver/hbase-site.xml";
    let requested = number(find_host_with_unit(lab, "hbase-regionserver"), requested);
    Duration::from_millis(maximum.min(requested))
}

/// Waits until HBase serves the whole table again, and returns the time from `since`.
pub fn wait_until_table_is_served(lab: &Lab, host: &str, since: Instant) -> Duration {
    while lab.try_on(host, &client_script("check 0 2000")).code != Some(0) {
        assert!(
            since.elapsed() < Duration::from_secs(300),
            "HBase does not serve its table"
        );
    }
    since.elapsed()
}

pub fn as_hbase(script: &str) -> String {
    as_user("hbase", script)
}

pub fn run_client(lab: &Lab, host: &str, args: &str) -> String {
    lab.on(host, &client_script(args))
}

/// Returns a script that runs the client, and compiles it on first use.
pub fn client_script(args: &str) -> String {
    let source = sdtd_model::format::shell::quote(CLIENT_SOURCE);
    format!(
        "export SDTD_INSTANCE=x; mkdir -p /tmp/rows && cd /tmp/rows && . /etc/hbase/tools/run.sh && JAVA=/opt/java/bin/java && \
         if [ ! -e Rows.class ]; then printf '%s' {source} >Rows.java && \
         $JAVA -cp \"$COMPILER_JARS:$JARS\" org.eclipse.jdt.internal.compiler.batch.Main -11 -nowarn Rows.java; fi && \
         $JAVA -Xmx128m -cp \"/tmp/rows:$CONF:$JARS\" Rows {args}"
    )
}
