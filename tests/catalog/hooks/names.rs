//! `templates/_lib/names.sh`, which keeps the addresses of the cluster's names in `/etc/hosts`.

use sdtd_testkit::ShellTest;

const DEBIAN_HOSTS: &str = "127.0.0.1 localhost\n127.0.1.1 pi1.lan pi1\n10.0.0.9 printer # mine\n";
/// As in `/proc/net/arp`. The last machine is a stranger, and the others are pi2.
const NEIGHBOURS: &str = "10.0.0.2 0x1 0x2 02:00:00:00:00:02 * eth0
10.0.0.22 0x1 0x2 02:00:00:00:00:02 * eth0
10.0.0.66 0x1 0x2 02:00:00:00:00:66 * eth0\n";

/// The host pi1. Its fake `getent` answers from the file `answers`, and its addresses are in the file
/// `own`, with the source of all routes first.
struct Host(ShellTest);

impl Host {
    fn in_each_shell(names: &str) -> impl Iterator<Item = Self> {
        ShellTest::in_each_shell().map(move |test| {
            let folder = test.path_text("");
            let own = names.split(' ').next().unwrap();
            test.write("etc/hosts", DEBIAN_HOSTS);
            test.write("nsswitch", "hosts: files mdns4 [NOTFOUND=return] dns myhostname");
            test.write("names/names.sh", include_str!("../../../templates/_lib/names.sh"));
            test.write(
                "names/settings",
                &format!(
                    "cluster=c names='{names}' own_name={own} floating_address=10.0.0.100 units=db readers=proxy
                    hosts_file={folder}/etc/hosts nsswitch_file={folder}/nsswitch resolved_socket=/none
                    arp_file={folder}/arp
                    perl() {{ :; }}
                    sleep() {{ :; }}
                    getent() {{ [ \"$2\" = 'hosts:mdns4 [NOTFOUND=return] dns' ] && grep \" $4$\" {folder}/answers; }}
                    timeout() {{ shift; \"$@\"; }}
                    hostname() {{ cat {folder}/own; }}
                    ip() {{ echo \"$4 dev eth0 src $(cut -d ' ' -f 1 {folder}/own) uid 0\"; }}
                    systemctl() {{ echo \"$1 $3\" >>{folder}/calls; }}"
                ),
            );
            test.write("own", "10.0.0.1");
            test.write("arp", NEIGHBOURS);
            Self(test)
        })
    }

    /// Runs the script with these answers, and returns its lines of `/etc/hosts` without comments.
    fn run(&self, action: &str, answers: &str) -> Vec<String> {
        self.0.write("answers", &format!("{answers}\n"));
        self.0.write("calls", "");
        let (shell, script) = (self.0.shell_name(), self.0.path_text("names/names.sh"));
        let output = self.0.run(&format!("{shell} {script} {action}"));
        assert!(output.is_success(), "{shell}: {}", output.stderr);

        let hosts = self.0.read("etc/hosts");
        let lines = hosts.lines();
        let kept = lines.filter_map(|line| line.strip_suffix("\t# kept by sdtd for c"));
        kept.map(|line| line.replace('\t', " ")).collect()
    }
}

const BOTH: &str = "10.0.0.1 pi1.local\n10.0.0.2 pi2.local";

#[test]
fn an_address_outlives_its_name_and_a_rewritten_hosts_file() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        let expected: Vec<&str> = BOTH.lines().collect();
        assert_eq!(host.run("refresh", BOTH), expected);

        host.0.write("etc/hosts", DEBIAN_HOSTS);
        assert_eq!(host.run("refresh", ""), expected);
        assert_eq!(host.0.read("calls"), "");
    }
}

#[test]
fn a_new_address_is_followed_and_reloads_the_load_balancer() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        host.run("refresh", BOTH);

        let lines = host.run("refresh", "10.0.0.22 pi2.local");

        assert_eq!(lines, ["10.0.0.1 pi1.local", "10.0.0.22 pi2.local"]);
        assert_eq!(host.0.read("calls"), "try-reload-or-restart proxy\n");
    }
}

#[test]
fn another_machine_with_the_same_name_is_only_followed_after_a_deploy() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        let expected = host.run("refresh", BOTH);
        assert_eq!(host.run("refresh", "10.0.0.66 pi2.local"), expected);

        host.0.write("names/given", "pi2.local 10.0.0.66\n");
        assert_eq!(
            host.run("load", "10.0.0.66 pi2.local")[1],
            "10.0.0.66 pi2.local"
        );
        assert_eq!(host.run("refresh", BOTH)[1], "10.0.0.66 pi2.local");
    }
}

#[test]
fn instances_restart_when_their_own_address_is_gone() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        host.run("refresh", BOTH);
        host.0.write("own", "10.0.0.11");

        // Avahi answers with the address of Docker's bridge.
        let lines = host.run("refresh", "172.17.0.1 pi1.local");

        assert_eq!(lines, ["10.0.0.11 pi1.local", "10.0.0.2 pi2.local"]);
        assert!(host.0.read("calls").ends_with("try-restart db\n"));
    }
}

#[test]
fn the_floating_address_loopback_and_garbage_are_not_taken() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        let expected = host.run("refresh", BOTH);
        for answer in [
            "10.0.0.100",
            "127.0.0.1",
            "$(reboot)",
            "10.0.0.3 \n10.0.0.2",
        ] {
            let answers = format!("{answer} pi2.local");
            assert_eq!(host.run("refresh", &answers), expected, "{answer}");
        }
    }
}

#[test]
fn a_given_address_only_counts_where_a_lookup_has_no_answer() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        host.0.write("names/given", "pi2.local 10.0.0.7\n");
        assert_eq!(host.run("load", BOTH)[1], "10.0.0.2 pi2.local");
        assert_ne!(host.0.read("names/given"), "");

        assert_eq!(host.run("load", "")[1], "10.0.0.7 pi2.local");
        assert_eq!(host.0.read("names/given"), "");
    }
}

#[test]
fn the_own_name_leaves_loopback_until_the_lines_are_deleted() {
    for host in Host::in_each_shell("pi1 printer") {
        let lines = host.run("refresh", "10.0.0.1 pi1");
        assert_eq!(lines, ["10.0.0.1 pi1", "10.0.0.9 printer"]);
        let hosts = host.0.read("etc/hosts");
        assert!(hosts.contains("\n127.0.1.1 pi1.lan\t#"), "{hosts}");
        host.run("refresh", "10.0.0.1 pi1");
        assert_eq!(host.0.read("etc/hosts"), hosts);

        host.run("delete", "");
        assert_eq!(host.0.read("etc/hosts"), DEBIAN_HOSTS);
    }
}

#[test]
fn a_second_interface_or_a_lost_link_changes_nothing() {
    for host in Host::in_each_shell("pi1.local pi2.local") {
        let expected = host.run("refresh", BOTH);
        let docker = "172.17.0.1 pi1.local\n172.17.0.1 pi2.local";
        for (own, answers) in [("10.0.0.51 10.0.0.1", BOTH), (" 172.17.0.1", docker)] {
            host.0.write("own", own);
            assert_eq!(host.run("refresh", answers), expected, "{own}");
            assert_eq!(host.0.read("calls"), "");
        }
    }
}

#[test]
fn names_that_a_user_adds_to_rewritten_lines_stay() {
    for host in Host::in_each_shell("pi1") {
        host.run("refresh", "10.0.0.1 pi1");
        let edited = host
            .0
            .read("etc/hosts")
            .replace("pi1.lan\t", "pi1.lan me\t");
        host.0
            .write("etc/hosts", &edited.replace("\tpi1\t", "\tpi1 db\t"));

        assert_eq!(host.run("refresh", ""), ["10.0.0.1 pi1 db"]);
        host.run("delete", "");

        let expected = DEBIAN_HOSTS.replace(" pi1\n", " pi1 me\n") + "10.0.0.1 db\n";
        assert_eq!(host.0.read("etc/hosts"), expected);
    }
}
