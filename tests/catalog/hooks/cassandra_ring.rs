//! How Cassandra's servers join and leave the ring.

use sdtd_testkit::installed_shells;

use super::{HookHost, Shell};

/// Stands in for `perl`, which runs `cql.pl`. The servers in `$UP` respond. The servers in `$RING`
/// are ring members until the file `left` exists.
const FAKE_PERL: &str = r#"
hosts=$2 statement=$4
for host in $hosts; do
  case " $UP " in *" $host "*) ;; *) continue ;; esac
  case $statement in
    *keyspaces*)
      echo '{"keyspace_name": "system", "replication": {"class": "LocalStrategy"}}'
      echo '{"keyspace_name": "velib", "replication": {"class": "NetworkTopologyStrategy", "dc1": "3"}}' ;;
    *"json peer"*"where"*) [ -e left ] || echo '{"peer": "10.0.0.1"}' ;;
    *"json peer"*) for peer in $RING; do [ "$peer" = "$host" ] || echo "{\"peer\": \"$peer\"}"; done ;;
    *status_with_port*) [ ! -e left ] && echo NORMAL,-1 ;;
  esac
  exit
done
exit 1"#;

/// Sets up the server at 10.0.0.`own`. `peers`, `up` and `ring` list the last octets of addresses.
fn set_up_server(shell: &Shell, own: &str, [peers, up, ring]: [&str; 3]) -> HookHost {
    let addresses = |numbers: &str| {
        let numbers = numbers.split_whitespace();
        let addresses: Vec<String> = numbers.map(|n| format!("10.0.0.{n}")).collect();
        addresses.join(" ")
    };

    let host = HookHost::new(shell);
    host.write_program("perl", FAKE_PERL);
    host.write_program("sleep", "exit 0");
    host.write("data/made", "");
    let data = host.path("data").display().to_string();
    host.with_env("SDTD_ADDRESS", &addresses(own))
        .with_env("SDTD_PEERS", &addresses(peers))
        .with_env("SDTD_DATA", &data)
        .with_env("SDTD_PORT_CQL", "9042")
        .with_env("SDTD_PORT_PEER", "7000")
        .with_env("UP", &addresses(up))
        .with_env("RING", &addresses(ring))
}

#[test]
fn a_keyspace_is_reported_if_the_lost_servers_may_hold_all_its_replicas() {
    for shell in installed_shells() {
        for (lost, named) in [("", ""), ("a b", ""), ("a b c", "@sole velib")] {
            let host =
                set_up_server(&shell, "1", ["2 3", "1", "1 2 3"]).with_env("SDTD_LOST", lost);
            host.write("config/keyspaces.json", "{\n}\n");
            let expected = (Some(0), named.to_owned());
            assert_eq!(
                host.run("cassandra/hooks/sole-copies.sh"),
                expected,
                "{lost}"
            );
        }
    }
}

#[test]
fn a_server_streams_its_data_unless_it_starts_a_new_cluster() {
    // Columns: the case, whether other servers have data, this server, [its peers, the peers
    // that respond, the ring's members], and the marker file that the hook leaves.
    let cases = [
        ("a new cluster", "", "2", ["1 3", "", ""], None),
        ("it joins", "1", "4", ["1 2 3", "1 2 3", "1 2 3"], Some("")),
        (
            "it joins while another one leaves",
            "1",
            "4",
            ["1 2 3", "1 2 3 5", "1 2 3 5"],
            Some(""),
        ),
        (
            "it lost its disk",
            "1",
            "2",
            ["1 3", "1 3", "1 2 3"],
            Some("10.0.0.2"),
        ),
        (
            "it replaces another host",
            "1",
            "6",
            ["1 3", "1 3", "1 2 3"],
            Some("10.0.0.2"),
        ),
        ("it is alone", "1", "1", ["", "", ""], None),
    ];
    for shell in installed_shells() {
        for (case, joins, own, ring, joined) in cases {
            let host = set_up_server(&shell, own, ring).with_env("SDTD_JOINS", joins);
            let seeds = "seeds=10.0.0.1:7000,10.0.0.2:7000,10.0.0.3:7000\n";
            host.write("config/seeds.properties", seeds);
            host.write("config/earlier-members", "10.0.0.1\n");

            let (code, last_line) = host.run("cassandra/hooks/join.sh");
            assert_eq!(code, Some(0), "{shell:?}: {case}: {last_line}");
            let file = host.path("data/joined").exists();
            let file = file.then(|| host.read("data/joined").trim().to_owned());
            assert_eq!(file.as_deref(), joined, "{shell:?}: {case}");
        }
    }
}

#[test]
fn the_seeds_of_a_new_cluster_get_evenly_spaced_tokens() {
    for shell in installed_shells() {
        for count in 1..=3_u8 {
            let seeds: Vec<String> = (1..=count).map(|n| format!("10.0.0.{n}:7000")).collect();
            let seeds = format!("seeds={}\n", seeds.join(","));
            let mut ring: Vec<i64> = Vec::new();
            for own in 1..=count {
                let host = set_up_server(&shell, &own.to_string(), ["", "", ""]);
                host.write("config/seeds.properties", &seeds);
                assert_eq!(host.run("cassandra/hooks/join.sh").0, Some(0), "{shell:?}");
                for token in host.read("data/initial-tokens").trim().split(',') {
                    ring.push(token.parse().expect("a token is a 64-bit integer"));
                }
            }

            ring.sort_unstable();
            assert_eq!(ring.len(), 16 * usize::from(count), "{shell:?}");
            let gap = (1 << 60) / i64::from(count);
            let is_even = |pair: &[i64]| (pair[1] - pair[0]).abs_diff(gap) < 10;
            assert!(ring.windows(2).all(is_even), "{shell:?}: {ring:?}");
        }
    }
}

#[test]
fn a_token_collision_is_reported() {
    let perl = r#"case $* in *is-listening*) [ "$2" = "$UP" ] ;; *tokens*)
        echo '{"tokens": ["-5", "7"]}'
        echo '{"peer": "10.0.0.2", "tokens": null}'
        echo '{"peer": "10.0.0.3", "tokens": ["5", "'$TOKEN'"]}' ;;
    esac"#;
    for shell in installed_shells() {
        for (token, up, code) in [("77", "3", 0), ("7", "3", 2), ("7", "", 0)] {
            let host = set_up_server(&shell, "1", ["2 3", up, ""]).with_env("TOKEN", token);
            host.write_program("perl", perl);
            let (exit_code, last_line) = host.run("cassandra/hooks/data.sh");
            assert_eq!(exit_code, Some(code), "{shell:?}: {last_line}");
            assert_eq!(last_line.contains("same tokens as 10.0.0.3"), code == 2);
        }
    }
}

#[test]
fn a_server_does_not_wait_for_one_that_never_starts() {
    for shell in installed_shells() {
        let host = set_up_server(&shell, "4", ["1 2 3", "1 2", "1 2"]).with_env("SDTD_JOINS", "1");
        host.write("config/seeds.properties", "seeds=10.0.0.1:7000\n");
        host.write("config/earlier-members", "10.0.0.1 10.0.0.3\n");
        let (code, last_line) = host.run("cassandra/hooks/join.sh");
        assert_eq!(code, Some(1), "{shell:?}");
        assert!(last_line.contains("10.0.0.3 does not start"), "{last_line}");
    }
}

#[test]
fn a_server_only_leaves_if_the_others_can_hold_all_replicas() {
    let nodetool = "case $1 in decommission) touch left ;; *) echo \"$STATUS\" ;; esac";
    let (up, down) = ("UN  10.0.0.2  x", "DN  10.0.0.2  x");
    let cases = [
        ("1 2 3 4", up, 0, ""),
        ("1 2 3 4", down, 1, "10.0.0.2 is down"),
        ("1 2 3", up, 1, "only 2 servers would remain"),
    ];
    for shell in installed_shells() {
        for (ring, status, code, message) in cases {
            let host =
                set_up_server(&shell, "1", ["2 3", "1 2 3", ring]).with_env("STATUS", status);
            host.write("config/nodetool.sh", nodetool);
            let (exit_code, last_line) = host.run("cassandra/hooks/leave.sh");
            assert_eq!(
                exit_code,
                Some(code),
                "{shell:?}: {ring}, {status}: {last_line}"
            );
            assert!(last_line.contains(message), "{shell:?}: {last_line}");
            assert_eq!(host.path("left").exists(), code == 0, "{shell:?}");
            // Cancelling the removal works only if the server has not left yet.
            let (stay_code, _) = host.run("cassandra/hooks/stay.sh");
            assert_eq!(stay_code == Some(0), code != 0, "{shell:?}");
        }
    }
}
