//! Tests of `facts.sh` together with its parser, in each shell that a host may have.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::time::{SystemTime, UNIX_EPOCH};

use sdtd_testkit::ShellTest;

use crate::request::{MAX_FILE_BYTES, MAX_SERVICE_FILE_BYTES};
use crate::{DirFact, DiskSpace, FactsRequest, HostFacts, PathClaim, is_garbled, parse_facts};

/// Returns an empty request for a host whose units run with pid files.
fn request(test: &ShellTest) -> FactsRequest {
    FactsRequest {
        state: test.path_text("sdtd/own"),
        store: test.path_text("store"),
        pidfiles: true,
        ..FactsRequest::default()
    }
}

/// Runs a script and parses its output.
fn facts_of_script(test: &ShellTest, script: &str, request: &FactsRequest) -> HostFacts {
    let out = test.run(script);
    let facts = parse_facts(&out.stdout, request);
    facts.unwrap_or_else(|error| panic!("{}: {error}: {out:?}", test.shell_name()))
}

fn collect_facts(test: &ShellTest, request: &FactsRequest) -> HostFacts {
    facts_of_script(test, &request.to_script(), request)
}

#[test]
fn files_with_special_names_and_contents_are_reported_exactly() {
    let names = [
        "plain",
        "two words",
        "it's",
        "a=b",
        "star*",
        "[x]",
        "back\\slash",
        "$(touch made)",
        "č",
        "-n",
        "others",
    ];
    let texts = [
        "",
        "\n",
        "one\n",
        "no end",
        "\n\n\nx",
        "|bar\n",
        "end\nend-raw\nbegin\t1\ntext\t/x\n",
        "one\r\ntwo\r\n",
        "\t tab\\n %s \"\n",
    ];
    for test in ShellTest::in_each_shell() {
        for text in texts {
            for name in names {
                test.write(&format!("files/{name}"), text);
            }
            let request = FactsRequest {
                paths: names
                    .map(|name| test.path_text(&format!("files/{name}")))
                    .into(),
                ..request(&test)
            };
            let facts = collect_facts(&test, &request);
            for path in &request.paths {
                let read = facts.files.get(path).map(|file| file.text.as_str());
                assert_eq!(read, Some(text), "{}: {path}", test.shell_name());
            }
        }
        assert!(!test.path("made").exists());
    }
}

#[test]
fn the_target_of_a_link_forges_no_fact() {
    for test in ShellTest::in_each_shell() {
        let (link, marker) = (test.path_text("link"), test.path_text("marker"));
        symlink(format!("x\nmarker\t{marker}\nend"), &link).unwrap();
        let request = FactsRequest {
            paths: [link.clone()].into(),
            markers: [marker, link.clone(), "/".to_owned()].into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        assert_eq!(facts.markers, ["/".to_owned()].into());
        assert_eq!(facts.damaged_files, [link].into());
    }
}

#[test]
fn a_file_above_its_limit_is_garbled_and_spares_the_others() {
    for test in ShellTest::in_each_shell() {
        let line = "x".repeat(1023) + "\n";
        test.write("a", &line.repeat(MAX_FILE_BYTES / 1024 + 1));
        test.write("b", "text\n");
        test.write("real/a", &line.repeat(MAX_SERVICE_FILE_BYTES / 1024 + 1));
        // Root reads the files behind a link as it reads those of a service.
        symlink("real", test.path("guarded")).unwrap();
        let request = FactsRequest {
            paths: ["a", "b", "guarded/a"]
                .map(|name| test.path_text(name))
                .into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        let text = |name| &facts.files[&test.path_text(name)].text;
        assert!(is_garbled(text("a")) && text("b") == "text\n");
        assert_eq!(is_garbled(text("guarded/a")), facts.user == "root");
    }
}

#[test]
fn vanished_file_does_not_prevent_reading_the_others() {
    for test in ShellTest::in_each_shell() {
        for name in ["a", "b", "c"] {
            test.write(name, "text\n");
        }
        // As if another cluster were removed right after the `stat` of its files.
        let stat = "PATH=/usr/bin:/bin stat \"$@\"\nrm -f \"${0%/*}/a\"";
        test.write_program("stat", stat);
        let request = FactsRequest {
            paths: ["a", "b", "c"].map(|name| test.path_text(name)).into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        for name in ["b", "c"] {
            let text = &facts.files[&test.path_text(name)].text;
            assert_eq!(text, "text\n", "{}: {name}", test.shell_name());
        }
    }
}

#[test]
fn paths_disks_and_users_are_reported() {
    for test in ShellTest::in_each_shell() {
        test.write("a file", "one\n");
        symlink("it's 'there'", test.path("link")).unwrap();
        let request = FactsRequest {
            paths: ["a file", "link", "", "none"]
                .map(|name| test.path_text(name))
                .into(),
            disks: ["/proc".to_owned(), test.path_text("to/be/made")].into(),
            users: ["nobody-of-that-name", "root"].map(str::to_owned).into(),
            markers: ["a file", "none"].map(|name| test.path_text(name)).into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        assert_eq!(
            facts.links,
            [(test.path_text("link"), "it's 'there'".to_owned())].into()
        );
        assert!(facts.dirs.contains_key(&test.path_text("")));
        assert_eq!(facts.markers, [test.path_text("a file")].into());
        assert!(facts.disks[&test.path_text("to/be/made")].total_mb > 0);
        assert_eq!(facts.disks["/proc"].total_mb, 0);
        assert_eq!(facts.users, ["root".to_owned()].into());
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let age = i64::try_from(now.as_secs()).unwrap() - facts.time;
        assert!((0..60).contains(&age), "{age} s");
    }
}

#[test]
fn df_output_allows_spaces_and_is_never_matched_to_a_wrong_path() {
    let df = "echo Filesystem; echo '//nas/disk 1 4096 1024 3072 25% /mnt/disk 1'";
    for test in ShellTest::in_each_shell() {
        test.write_program("df", df);
        let mut request = FactsRequest {
            disks: ["/".to_owned()].into(),
            ..request(&test)
        };
        let space = DiskSpace {
            total_mb: 4,
            free_mb: 3,
            mount_point: Some("/mnt/disk 1".to_owned()),
        };
        let facts = collect_facts(&test, &request);
        assert_eq!(facts.disks, [("/".to_owned(), space)].into());
        // `df` prints no line for one of the two paths.
        request.disks.insert("/proc".to_owned());
        let facts = collect_facts(&test, &request);
        assert!(facts.disks.is_empty(), "{}", test.shell_name());
    }
}

#[test]
fn directory_with_only_lost_and_found_is_empty() {
    let cases = [
        (":", true),
        ("mkdir d/lost+found", true),
        ("mkdir d/lost+found d/x", false),
        (": >d/.hidden", false),
        (": >d/..x", false),
        (": >'d/*'", false),
        ("ln -s nowhere d/link", false),
    ];
    for test in ShellTest::in_each_shell() {
        let request = FactsRequest {
            paths: [test.path_text("d")].into(),
            ..request(&test)
        };
        for (fill, is_empty) in cases {
            assert!(test.run(&format!("rm -rf d; mkdir d; {fill}")).is_success());
            let facts = collect_facts(&test, &request);
            let name = test.shell_name();
            assert_eq!(facts.empty.len(), usize::from(is_empty), "{name}: {fill}");
            let dirs: Vec<&DirFact> = facts.dirs.values().collect();
            assert_eq!(dirs.len(), 1, "{name}: {fill}");
        }
    }
}

#[test]
fn shared_files_are_read_through_symlinks() {
    for test in ShellTest::in_each_shell() {
        test.write("real", "one\n");
        symlink("real", test.path("link")).unwrap();
        symlink("none", test.path("dangling")).unwrap();
        let names = ["real", "link", "dangling", "missing"];
        let request = FactsRequest {
            shared_files: names.map(|name| test.path_text(name)).into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        let read = facts.files.iter();
        let read: Vec<_> = read
            .map(|(path, file)| (path.clone(), file.text.as_str()))
            .collect();
        let one = |name| (test.path_text(name), "one\n");
        assert_eq!(read, [one("link"), one("real")], "{}", test.shell_name());
        assert!(facts.links.is_empty());
    }
}

/// Writes the script that runs a unit of a cluster from a tree of the store.
fn write_unit(test: &ShellTest, folder: &str, cluster: &str, tree: &str) {
    let store = test.path_text(&format!("{folder}/store"));
    let line = format!("exec '{store}/{tree}/bin/a' -cp \"{store}/lib/*\"\n");
    test.write(&format!("{folder}/sdtd/{cluster}/units/a-one/ctl"), &line);
}

#[test]
fn other_clusters_are_reported_with_their_packages() {
    for test in ShellTest::in_each_shell() {
        // A name with regex and glob metacharacters.
        let folder = "c++ [x\\y";
        for tree in ["a-1-x", "a-1-y", "b-2-z"] {
            fs::create_dir_all(test.path(&format!("{folder}/store/{tree}"))).unwrap();
        }
        write_unit(&test, folder, "own", "a-1-x");
        write_unit(&test, folder, "other", "a-1-y");
        test.write(
            &format!("{folder}/sdtd/other/ledger"),
            "+ tree \"/srv/a\"\n",
        );
        let record = "{ \"format\": 99, \"ports\": [7], \"units\": [\"a-one\"] }\n";
        test.write(&format!("{folder}/sdtd/other/record.json"), record);
        let request = FactsRequest {
            state: test.path_text(&format!("{folder}/sdtd/own")),
            store: test.path_text(&format!("{folder}/store")),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        assert_eq!(facts.store.len(), 3);
        let used: BTreeSet<_> = facts.used.intersection(&facts.store).collect();
        assert_eq!(used, [&"a-1-y".to_owned()].into(), "{}", test.shell_name());
        let other = &facts.neighbours["other"];
        assert_eq!(other.ledger.paths["/srv/a"], PathClaim::Tree);
        assert_eq!(other.ports, [7].into());
        assert!(facts.record.is_none());
    }
}

#[test]
fn pid_file_unit_is_reported_with_its_process() {
    for test in ShellTest::in_each_shell() {
        let own = std::process::id();
        for (unit, ctl) in [
            ("runs", format!("echo {own}")),
            ("stopped", "exit 1".to_owned()),
            ("gone", "echo 4194304".to_owned()),
        ] {
            test.write_program(&format!("sdtd/own/units/{unit}/ctl"), &ctl);
        }
        test.write("sdtd/own/units/runs/running", "a1 b2\nc3\n");
        let request = FactsRequest {
            units: ["runs", "stopped", "gone", "missing"]
                .map(str::to_owned)
                .into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        let name = test.shell_name();
        let runs = &facts.units["runs"];
        assert_eq!((runs.active, runs.pid), (true, Some(own)), "{name}");
        assert_eq!(runs.running.as_deref(), Some("a1 b2 c3"), "{name}");
        assert!(runs.uptime_s.is_some_and(|s| s < 3600), "{name}: {runs:?}");
        assert!(runs.memory_mb.is_some_and(|mb| mb < 4096), "{name}");
        assert!(!facts.units["stopped"].active, "{name}");
        assert_eq!(facts.units["gone"].uptime_s, None, "{name}");
        assert!(!facts.units.contains_key("missing"), "{name}");
    }
}

/// A fake `systemctl show`: an empty line separates the units, and none follows the last unit.
const FAKE_SYSTEMCTL: &str = "[ \"$1\" = show ] || exit 1\ncat <<'END'\n\
Id=runs.service\nMainPID=1\nNRestarts=2\nActiveState=active\nUnitFileState=enabled\n\n\
MainPID=0\nNRestarts=0\nActiveState=inactive\nUnitFileState=\nId=missing.service\n\n\
Id=loops.service\nMainPID=0\nActiveState=activating\nUnitFileState=disabled\nNRestarts=9\nEND";

#[test]
fn systemd_unit_states_are_reported() {
    for test in ShellTest::in_each_shell() {
        test.write_program("systemctl", FAKE_SYSTEMCTL);
        let store = test.path_text("store");
        for (unit, tree) in [("runs", "a-1"), ("theirs", "b-2")] {
            let text = format!("[Service]\nExecStart={store}/{tree}/bin/x\n");
            test.write(&format!("systemd/{unit}.service"), &text);
        }
        let request = FactsRequest {
            pidfiles: false,
            units: ["loops", "missing", "runs"].map(str::to_owned).into(),
            ..request(&test)
        };
        let script = request.to_script();
        let script = script
            .replace("/run/systemd/system", &test.path_text("systemd"))
            .replace("/etc/systemd/system", &test.path_text("systemd"));
        let without_link = facts_of_script(&test, &script, &request);
        assert!(!without_link.units["runs"].enabled);

        let link =
            "mkdir systemd/multi-user.target.wants && ln -s ../runs.service systemd/*.wants/";
        assert!(test.run(link).is_success());
        let facts = facts_of_script(&test, &script, &request);
        let unit = |name: &str| {
            let unit = &facts.units[name];
            (unit.active, unit.enabled, unit.pid, unit.restarts)
        };
        assert!(facts.systemd);
        assert_eq!(
            unit("runs"),
            (true, true, Some(1), 2),
            "{}",
            test.shell_name()
        );
        assert_eq!(
            unit("missing"),
            (false, false, None, 0),
            "{}",
            test.shell_name()
        );
        assert_eq!(
            unit("loops"),
            (true, false, None, 9),
            "{}",
            test.shell_name()
        );
        assert_eq!(facts.used, ["b-2".to_owned()].into());
    }
}

#[test]
fn listening_ports_are_reported_with_and_without_ss() {
    sdtd_testkit::require_programs(&["ss"]);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    for has_ss in [true, false] {
        for mut test in ShellTest::in_each_shell() {
            if !has_ss {
                test.hide_tools(&["ss"]);
            }
            let request = FactsRequest {
                units: ["a".to_owned()].into(),
                ..request(&test)
            };
            let facts = collect_facts(&test, &request);
            let mut all = facts.listening.iter();
            let found = all.find(|listening| listening.port == port);
            let case = format!("{}, ss: {has_ss}", test.shell_name());
            assert_eq!(
                found.map(|listening| &*listening.address),
                Some("127.0.0.1"),
                "{case}"
            );
        }
    }
}

#[test]
fn facts_are_collected_without_optional_tools() {
    for mut test in ShellTest::in_each_shell() {
        test.hide_tools(&["getent", "ss", "dpkg", "getconf", "df"]);
        let request = FactsRequest {
            disks: ["/".to_owned()].into(),
            users: ["root".to_owned()].into(),
            names: ["localhost".to_owned()].into(),
            ..request(&test)
        };
        let facts = collect_facts(&test, &request);
        assert!(!facts.looks_up && facts.resolves.is_empty());
        assert!(facts.disks.is_empty() && facts.cpus > 0 && facts.memory_mb > 0);
    }
}

/// Resolves names with the script `getent` as a fake. Returns `looks_up` and the addresses.
fn look_up(test: &ShellTest, getent: &str, names: &[&str]) -> (bool, Vec<(String, String)>) {
    test.write_program("getent", getent);
    let request = FactsRequest {
        names: names.iter().map(|name| (*name).to_owned()).collect(),
        ..request(test)
    };
    let facts = collect_facts(test, &request);
    let own = facts.hostname;
    let others = facts.resolves.into_iter().filter(|(name, _)| *name != own);
    (facts.looks_up, others.collect())
}

#[test]
fn names_resolve_in_one_call_and_unknown_names_are_omitted() {
    // Like glibc's getent: each result's first line has the canonical name, not the queried one.
    let getent = |unknown: &str| {
        format!(
            r#"[ "$1" = ahostsv4 ] || exit 2
shift; i=0; code=0
for n; do
  i=$((i + 1))
  [ "$n" != "{unknown}" ] || {{ code=2; continue; }}
  printf '10.0.0.%s      STREAM canonical\n10.0.0.%s DGRAM  \n10.0.0.9 STREAM \n' $i $i
done
exit $code"#
        )
    };
    let pairs = |all: &[(&str, &str)]| {
        let pair = |(a, b): &(&str, &str)| ((*a).to_owned(), (*b).to_owned());
        (true, all.iter().map(pair).collect::<Vec<_>>())
    };
    for test in ShellTest::in_each_shell() {
        // The host's own name is the first.
        assert_eq!(
            look_up(&test, &getent(""), &["b1.local", "b2"]),
            pairs(&[("b1.local", "10.0.0.2"), ("b2", "10.0.0.3")])
        );
        assert_eq!(
            look_up(&test, &getent("b1.local"), &["b1.local", "b2"]),
            pairs(&[("b2", "10.0.0.1")])
        );
        assert_eq!(look_up(&test, "exit 2", &["b2"]), pairs(&[]));
    }
}
