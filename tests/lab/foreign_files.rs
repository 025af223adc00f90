//! sdtd leaves alone the files on a host that it did not create.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::{Lab, address, ssh_config};

use super::custom_service::assert_nothing_left;

fn inventory_text(cluster: &str, hosts: &[&str], services: &str) -> String {
    let hosts: Vec<String> = hosts
        .iter()
        .map(|host| format!("{host}: {{ address: {}, memory: 2G }}", address(host)))
        .collect();
    format!(
        "cluster: {cluster}\nssh: {{ user: pi, config: {} }}\nhosts: {{ {} }}\nservices: {{ {services} }}\n",
        ssh_config().display(),
        hosts.join(", ")
    )
}

/// Lists the files and folders below these paths, with their checksums.
fn list_contents(lab: &Lab, host: &str, paths: &str) -> String {
    lab.on(
        host,
        &format!("find {paths} -printf '%p %m %u %s\\n' | sort; find {paths} -type f -exec sha256sum {{}} + | sort"),
    )
}

/// Another Kafka and ZooKeeper, an unpacked tarball, and a disk with photos: none is overwritten,
/// adopted or deleted, and conflicts are reported before anything changes.
pub fn other_installations_are_reported_and_left_untouched(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let services = "zookeeper: { servers: 1 }, kafka: { brokers: 1 }";

    let paths = "/var/lib/kafka /etc/kafka /var/lib/zookeeper";
    lab.on(
        "pi5",
        "mkdir -p /var/lib/kafka/orders-0 /etc/kafka /var/lib/zookeeper/version-2 && \
         echo orders >/var/lib/kafka/orders-0/0.log && echo broker.id=7 >/etc/kafka/server.properties && \
         echo x >/var/lib/zookeeper/version-2/log.1",
    );
    let before = list_contents(lab, "pi5", paths);
    let path = cli.write_inventory(&inventory_text("never", &["pi5"], services));
    for args in [
        &["destroy", "--yes"][..],
        &["check"],
        &["plan"],
        &["deploy", "--yes"],
    ] {
        let output = cli.run(&[args, &[path_str(&path)]].concat()).assert_code(6);
        output.assert_contains(&["/etc/kafka", "pi5"]);
    }
    assert_eq!(before, list_contents(lab, "pi5", paths));
    lab.on("pi5", &format!("rm -r {paths}"));

    lab.on(
        "pi4",
        "mkdir -p /opt/kafka/bin && echo x >/opt/kafka/bin/kafka-server-start.sh",
    );
    let path = cli.write_inventory(&inventory_text("tarball", &["pi4"], services));
    for args in [&["check"][..], &["deploy", "--yes"]] {
        let output = cli.run(&[args, &[path_str(&path)]].concat()).assert_code(6);
        output.assert_contains(&["/opt/kafka (a folder)", "mv /opt/kafka /opt/kafka.old"]);
    }
    lab.on(
        "pi4",
        "! ls /opt | grep -v kafka && rm -r /opt/kafka && ! test -e /var/lib/sdtd",
    );

    lab.run(&["loop", "pi3", "/mnt/usb", "700"]);
    lab.on(
        "pi3",
        "mkdir /mnt/usb/photos && echo photo >/mnt/usb/photos/1.jpg && test -d /mnt/usb/lost+found",
    );
    let before = list_contents(lab, "pi3", "/mnt/usb");
    let single_node = "kafka: { mode: kraft, combined: true, brokers: 1, data: /mnt/usb }";
    let path = cli.write_inventory(&inventory_text("disk", &["pi3"], single_node));
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success();
    lab.on("pi3", "test -e /mnt/usb/kafka-node/meta.properties");
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success()
        .assert_contains(&["no change"]);
    cli.run(&["destroy", path_str(&path), "--yes"])
        .assert_success();
    assert_eq!(before, list_contents(lab, "pi3", "/mnt/usb"));
    lab.run(&["loop", "pi3", "/mnt/usb", "0"]);
}

/// A second cluster does not take over the first one's hosts. With a prefix and other ports, the
/// two clusters share the hosts.
pub fn a_second_cluster_needs_a_prefix(lab: &mut Lab) {
    lab.reset_hosts();
    let before = lab.list_all_paths("pi1");
    lab.mark_changed();
    let cli = Cli::new();
    let hosts = ["pi1", "pi2", "pi3"];
    let servers = "zookeeper: { servers: 3 }";
    let velib = inventory_text("velib", &hosts, servers);
    let write_file = |name: &str, text: &str| {
        let path = cli.path(name);
        std::fs::write(&path, text).unwrap();
        path
    };

    let first = write_file("velib.yaml", &velib);
    cli.run(&["deploy", path_str(&first), "--yes"])
        .assert_success();

    let other = velib.replace("cluster: velib", "cluster: other");
    let second = write_file("other.yaml", &other);
    for args in [
        &["check"][..],
        &["plan"],
        &["deploy", "--yes"],
        &["stop", "--yes"],
        &["destroy", "--yes"],
    ] {
        let output = cli
            .run(&[args, &[path_str(&second)]].concat())
            .assert_code(6);
        output.assert_contains(&["cluster velib", "prefix: NAME"]);
    }

    let other = other.replace("cluster: other", "cluster: other\nprefix: two");
    std::fs::write(&second, &other).unwrap();
    cli.run(&["deploy", path_str(&second), "--yes"])
        .assert_code(6)
        .assert_contains(&["2181", "ports:"]);

    let ports = "servers: 3, ports: { client: 12181, peer: 12888, election: 13888 }";
    std::fs::write(&second, other.replace("servers: 3", ports)).unwrap();
    cli.run(&["deploy", path_str(&second), "--yes"])
        .assert_success();
    for path in [&first, &second] {
        cli.run(&["verify", path_str(path)]).assert_success();
        cli.run(&["deploy", path_str(path), "--yes"])
            .assert_success()
            .assert_contains(&["no change"]);
    }

    cli.run(&["destroy", path_str(&second), "--yes"])
        .assert_success();
    cli.run(&["verify", path_str(&first)]).assert_success();
    cli.run(&["destroy", path_str(&first), "--yes"])
        .assert_success();
    assert_nothing_left("pi1", &before, &lab.list_all_paths("pi1"));
}
