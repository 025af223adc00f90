//! Tests of `apt-ask.sh` and `apt.sh` in every supported shell.

use std::fs;
use std::os::unix::fs::symlink;

use sdtd_testkit::{ScriptOutput, ShellTest};

use super::super::apt::{AptSystem, DESCRIBE_HOST_SCRIPT, FETCH_SCRIPT};

/// Runs `apt-ask.sh` with the test's directory as the host's root.
fn ask(test: &ShellTest) -> ScriptOutput {
    let root = test.folder().display();
    let os_release = format!(". '{root}/etc/os-release'");
    let script = DESCRIBE_HOST_SCRIPT
        .replace(". /etc/os-release", &os_release)
        .replace("cd / ", &format!("cd '{root}' "));
    test.run(&script)
}

#[test]
fn host_reports_its_release_sources_and_keys() {
    for test in ShellTest::in_each_shell() {
        test.write_program("apt-get", "exit 1");
        test.write_program("dpkg", "[ \"$*\" = --print-architecture ] && echo arm64");
        let release = "NAME=\"Debian GNU/Linux\"\nID=debian\nVERSION_CODENAME=trixie\n";
        test.write("etc/os-release", release);
        let files = [
            "etc/apt/sources.list.d/a source.list",
            "usr/share/keyrings/key.gpg",
            "var/lib/dpkg/status",
        ];
        for file in files {
            test.write(file, file);
        }
        // A symlinked key is sent with its target's content; a dangling symlink is harmless.
        fs::create_dir_all(test.path("etc/apt/keyrings")).unwrap();
        symlink(
            "../sources.list.d/a source.list",
            test.path("etc/apt/keyrings/link"),
        )
        .unwrap();
        symlink("nowhere", test.path("etc/apt/keyrings/dangling")).unwrap();
        // Mirror credentials must not leave the host.
        test.write("etc/apt/auth.conf", "password x");

        let out = ask(&test);
        let lines: Vec<String> = out.stdout.lines().map(str::to_owned).collect();
        assert_eq!(
            lines[0],
            "@system arm64 debian trixie",
            "{}",
            test.shell_name()
        );
        assert!(AptSystem::parse(&lines).is_ok());
        test.write("packed", &lines[1..].join("\n"));
        let packed = test.run("base64 -d packed | tar -tz | grep -v /$ | sort");
        let sent: Vec<&str> = packed.stdout.lines().collect();
        let expected = [
            "etc/apt/keyrings/link",
            "etc/apt/sources.list.d/a source.list",
            "usr/share/keyrings/key.gpg",
            "var/lib/dpkg/status",
        ];
        assert_eq!(sent, expected, "{}", test.shell_name());

        // Debian's unreleased version has no `VERSION_CODENAME` yet.
        test.write("etc/os-release", "ID=debian\n");
        assert!(ask(&test).stdout.starts_with("@system arm64 debian -\n"));
    }
}

#[test]
fn host_without_apt_fails_without_output() {
    for tool in ["apt-get", "dpkg"] {
        for mut test in ShellTest::in_each_shell() {
            test.hide_tools(&[tool]);
            let out = ask(&test);
            assert_eq!((out.code, &*out.stdout), (Some(1), ""), "{tool}: {out:?}");
        }
    }
}

/// Runs `apt.sh` with a fake `apt-get`.
fn fetch(test: &ShellTest, apt_get: &str, theirs: &str) -> ScriptOutput {
    let note = "echo \"$*\" >>\"${0%/*}/asked\"";
    test.write_program("apt-get", &format!("{note}\n{apt_get}"));
    let _ = fs::remove_file(test.path("asked"));
    // Set the positional parameters, as the real caller does with `sh -c SCRIPT sh ARGS…`.
    test.run(&format!(
        "set -- apt-get \"$PWD/a root\" kit arm64 '{theirs}' download\n{FETCH_SCRIPT}"
    ))
}

#[test]
fn fetch_lists_only_the_debs_that_the_host_lacks() {
    let apt_get = "case $* in *--print-uris*)\n\
        echo \"'http://a/b/kit_1%3a2_arm64.deb' kit_1%3a2_arm64.deb 9 SHA256:0\"\n\
        echo \"'http://a/x.deb' ../x.deb 9 SHA256:0\"\n\
        echo 'Need to get 9 B of archives.' ;;\nesac";
    for test in ShellTest::in_each_shell() {
        let out = fetch(&test, apt_get, "");
        let name = test.shell_name();
        assert_eq!(out.stdout, "kit_1%3a2_arm64.deb\n", "{name}: {out:?}");
        assert!(!test.read("asked").contains("Dir::Etc="), "{name}");
        assert!(fetch(&test, apt_get, "yes").is_success(), "{name}");
        let asked = test.read("asked");
        let own = format!("Dir::Etc={}/etc/apt", test.path_text("a root"));
        assert!(
            asked.lines().all(|line| line.contains(&own)),
            "{name}: {asked}"
        );
    }
}

#[test]
fn apt_get_failure_is_reported_and_lists_no_files() {
    let fails = |when: &str| format!("case $* in *{when}*) echo 'E: no' >&2; exit 100 ;; esac");
    for test in ShellTest::in_each_shell() {
        for when in ["update", "--download-only", "--print-uris"] {
            let out = fetch(&test, &fails(when), "");
            let case = format!("{}: {when}: {out:?}", test.shell_name());
            assert_eq!(out.stdout, "", "{case}");
            assert!(out.stderr.contains("E: no"), "{case}");
        }
    }
    for mut test in ShellTest::in_each_shell() {
        test.hide_tools(&["apt-get"]);
        let out = test.run(&format!(
            "set -- apt-get \"$PWD\" kit arm64 '' download\n{FETCH_SCRIPT}"
        ));
        assert_eq!(out.code, Some(127), "{out:?}");
        assert_eq!(out.stderr, "E: `apt-get` is not installed here\n");
    }
}
