//! Tests of what the removal steps delete and preserve, in each shell that a host may have.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use sdtd_facts::Ledger;
use sdtd_plan_model::{FolderClaim, Step, ledger_removals};
use sdtd_testkit::ShellTest;

use super::steps::{run_steps, steps_text};

const STEP_CHANGED: &str = "@sdtd 1 changed";
const STEP_OK: &str = "@sdtd 1 ok";
const STEP_FAILED: &str = "@sdtd 1 failed";

fn remove(test: &ShellTest, name: &str) -> Step {
    let path = test.path_text(name);
    Step::Remove { path, data: false }
}

#[test]
fn removal_is_recursive_and_safe_with_special_characters() {
    let odd_names = [
        "plain",
        "two words",
        "it's",
        "-rf",
        "a*",
        "[a-z]x",
        "back\\slash",
        "$(touch made)",
        "a\nnew line",
        "č",
    ];
    for test in ShellTest::in_each_shell() {
        for name in odd_names {
            let kept = ["ax", "plain2", "two"];
            for name in kept {
                test.write(&format!("srv/{name}"), "");
            }
            test.write(&format!("srv/{name}/below/.hidden"), "");
            let steps = [remove(&test, &format!("srv/{name}"))];
            let case = format!("{}: {name:?}", test.shell_name());
            assert_eq!(run_steps(&test, &steps).0, [STEP_CHANGED], "{case}");
            assert_eq!(test.list("srv"), kept, "{case}");
            assert_eq!(run_steps(&test, &steps).0, [STEP_OK], "{case}, again");
        }
        assert!(!test.path("made").exists());
    }
}

#[test]
fn removing_a_symlink_keeps_its_target() {
    for test in ShellTest::in_each_shell() {
        test.write("real/x", "");
        for to in ["real", "real/x", "nowhere"] {
            symlink(to, test.path("link")).unwrap();
            assert_eq!(run_steps(&test, &[remove(&test, "link")]).0, [STEP_CHANGED]);
            assert!(!test.path("link").is_symlink(), "{to}");
            assert_eq!(test.list("real"), ["x"], "{}: {to}", test.shell_name());
        }
    }
}

/// The mount points for [`remove_around_disks`]: one with a space in its name, one in a
/// subdirectory, and one whose path only shares a prefix with the removed directory.
const MOUNT_POINTS: [&str; 3] = ["data/disk\\0401", "data/sub/disk2", "data-old/disk3"];

/// Removes the directory `data`, which has mount points below it.
fn remove_around_disks(test: &ShellTest) -> Vec<String> {
    let lines =
        MOUNT_POINTS.map(|disk| format!("/dev/sda1 {} ext4 rw 0 0\n", test.path_text(disk)));
    let mounts = test.write("mounts", &lines.concat());
    // A fake `stat` derives a file's owner from its name, because chown needs root.
    let stat = "[ \"$2\" = %U ] || PATH=/usr/bin:/bin exec stat \"$@\"\n\
                case ${3##*/} in theirs* | lost+found) echo root ;; *) echo service ;; esac";
    test.write_program("stat", stat);
    test.write("state/ledger", "+ tree \"x\"\n");
    let text = steps_text(test, &[remove(test, "data")]);
    let text = text.replace("/proc/self/mounts", &mounts.display().to_string());
    let out = test.run(&text);
    out.stdout.lines().map(str::to_owned).collect()
}

#[test]
fn removal_keeps_mount_points_and_foreign_files() {
    for test in ShellTest::in_each_shell() {
        for file in [
            "data/own/x",
            "data/.hidden",
            "data/disk 1/topic/x",
            "data/disk 1/lost+found/x",
            "data/disk 1/theirs",
            "data/sub/own",
            "data/sub/disk2/..x",
            "data/sub/disk2/theirs 2",
            "data-old/disk3/x",
        ] {
            test.write(file, "");
        }
        assert_eq!(remove_around_disks(&test), [STEP_CHANGED]);
        let left = [
            "disk 1",
            "disk 1/lost+found",
            "disk 1/lost+found/x",
            "disk 1/theirs",
            "sub",
            "sub/disk2",
            "sub/disk2/theirs 2",
        ];
        assert_eq!(test.list("data"), left, "{}", test.shell_name());
        assert_eq!(test.list("data-old"), ["disk3", "disk3/x"]);
        assert!(test.read("state/ledger").ends_with("/data\"\n"));
    }
}

#[test]
fn directory_stays_claimed_if_its_removal_fails() {
    for test in ShellTest::in_each_shell() {
        let rm = "case $* in *stuck*) exit 1 ;; esac\nPATH=/usr/bin:/bin exec rm \"$@\"";
        test.write_program("rm", rm);
        for stuck in ["data/stuck", "data/disk 1/stuck", "data/sub/disk2/stuck"] {
            let _ = fs::remove_dir_all(test.path("data"));
            for file in [stuck, "data/disk 1/x", "data/sub/disk2/x", "data/z"] {
                test.write(file, "");
            }
            let case = format!("{}: {stuck}", test.shell_name());
            assert_eq!(remove_around_disks(&test), [STEP_FAILED], "{case}");
            assert!(!test.read("state/ledger").contains("/data\""), "{case}");
        }
        assert_eq!(run_steps(&test, &[remove(&test, "stuck")]).0, [STEP_OK]);
        test.write("state/ledger", "+ tree \"x\"\n");
        test.write("stuck/x", "");
        assert_eq!(run_steps(&test, &[remove(&test, "stuck")]).0, [STEP_FAILED]);
        assert_eq!(test.read("state/ledger"), "+ tree \"x\"\n");
    }
}

#[test]
fn shared_path_is_removed_only_if_empty() {
    // The setup command, the expected status, and whether the path is removed.
    let cases = [
        ("mkdir there", STEP_CHANGED, true),
        ("mkdir there; : >there/.hidden", STEP_OK, false),
        ("mkdir there; ln -s nowhere there/link", STEP_OK, false),
        (": >there", STEP_CHANGED, true),
        ("echo text >there", STEP_OK, false),
        ("mkdir real; ln -s real there", STEP_OK, false),
        (":", STEP_CHANGED, true),
    ];
    for test in ShellTest::in_each_shell() {
        for (made, answer, is_gone) in cases {
            assert!(test.run(&format!("rm -rf there real\n{made}")).is_success());
            let path = test.path_text("there");
            let (answers, stderr) = run_steps(&test, &[Step::RemoveEmpty { path }]);
            let case = format!("{}: {made}: {stderr}", test.shell_name());
            assert_eq!(answers, [answer], "{case}");
            assert_eq!(fs::symlink_metadata(test.path("there")).is_err(), is_gone);
        }
    }
}

/// Returns the permissions of a path.
fn mode(test: &ShellTest, name: &str) -> u32 {
    let found = fs::metadata(test.path(name)).unwrap();
    found.permissions().mode() & 0o7777
}

#[test]
fn removing_all_ledger_entries_restores_the_host() {
    for test in ShellTest::in_each_shell() {
        // An existing empty disk, and a directory that is shared with other programs.
        test.write("srv/disk/lost+found/x", "");
        fs::set_permissions(test.path("srv/disk"), fs::Permissions::from_mode(0o711)).unwrap();
        test.write("etc/theirs", "");
        let before = test.list("");
        let dir = |name: &str, mode: &str, claim| Step::Dir {
            path: test.path_text(name),
            owner: None,
            mode: mode.to_owned(),
            claim,
        };
        let steps = [
            dir("srv/disk", "0750", FolderClaim::Borrowed),
            dir("var/lib/a b", "0750", FolderClaim::Tree),
            dir("etc/a", "0755", FolderClaim::Folder),
            Step::Link {
                path: test.path_text("opt/a"),
                before: None,
                to: "/nowhere".to_owned(),
            },
        ];
        // The first run is interrupted after two steps.
        for steps in [&steps[..2], &steps[..]] {
            let (answers, stderr) = run_steps(&test, steps);
            assert!(answers.iter().all(|a| a.ends_with("changed")), "{stderr}");
        }
        assert_eq!(mode(&test, "srv/disk"), 0o750);
        for file in ["srv/disk/topic/x", "srv/disk/.x", "var/lib/a b/x/y"] {
            test.write(file, "");
        }

        let ledger = Ledger::parse(&test.read("state/ledger"));
        let removals = ledger_removals(&ledger, |_| true);
        let (answers, stderr) = run_steps(&test, &removals);
        assert!(answers.iter().all(|a| a.ends_with("changed")), "{stderr}");
        assert_eq!(mode(&test, "srv/disk"), 0o711, "{}", test.shell_name());
        let left = Ledger::parse(&test.read("state/ledger"));
        assert_eq!(left, Ledger::default());
        fs::remove_dir_all(test.path("state")).unwrap();
        assert_eq!(test.list(""), before, "{}", test.shell_name());
    }
}

#[test]
fn user_is_claimed_before_useradd_and_until_userdel() {
    let path = |name: &str| format!("${{0%/*}}/{name}");
    for test in ShellTest::in_each_shell() {
        let user = path("user-$last");
        let last = "for last; do :; done";
        test.write_program("id", &format!("{last}\n[ -e \"{user}\" ]"));
        let useradd = format!(
            "{last}\ncp \"{}\" \"{}\"\n[ -e \"{}\" ] || : >\"{user}\"",
            path("state/ledger"),
            path("seen"),
            path("full")
        );
        test.write_program("useradd", &format!("{useradd}\n[ -e \"{user}\" ]"));
        let group = path("group-$last");
        test.write_program("getent", &format!("{last}\n[ -e \"{group}\" ]"));
        test.write_program("groupadd", &format!("{last}\n: >\"{group}\""));
        let userdel = format!(
            "{last}\n[ ! -e \"{}\" ] && rm \"{user}\" \"{group}\"",
            path("busy")
        );
        test.write_program("userdel", &userdel);
        let name = || "svc".to_owned();
        let add = || run_steps(&test, &[Step::User { name: name() }]).0;
        let remove = || run_steps(&test, &[Step::RemoveUser { name: name() }]).0;
        let is_listed = || !Ledger::parse(&test.read("state/ledger")).users.is_empty();

        test.write("full", "");
        assert_eq!(add(), [STEP_FAILED], "{}", test.shell_name());
        assert_eq!(test.read("seen"), "+ user \"svc\"\n");
        fs::remove_file(test.path("full")).unwrap();
        assert_eq!(add(), [STEP_CHANGED]);
        assert_eq!(add(), [STEP_OK]);
        test.write("busy", "");
        assert_eq!(
            (remove(), is_listed()),
            (vec![STEP_FAILED.to_owned()], true)
        );
        fs::remove_file(test.path("busy")).unwrap();
        assert_eq!(
            (remove(), is_listed()),
            (vec![STEP_CHANGED.to_owned()], false)
        );
        assert_eq!(remove(), [STEP_OK]);

        test.write("group-other", "");
        let other = Step::User {
            name: "other".to_owned(),
        };
        assert_eq!(
            run_steps(&test, &[other]).0,
            [STEP_FAILED],
            "a foreign group"
        );
    }
}
