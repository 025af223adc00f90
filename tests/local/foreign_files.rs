//! Local hosts that already have other files in them. Real runs, killed at random times, must leave
//! each of those unchanged. The scenario tests do the same on fake hosts, with many more cases.

use std::collections::BTreeMap;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::Duration;

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::golden::project_path;
use crate::support::random::seeded_rng;

use super::address;

/// Paths that the test's service uses, and paths that it does not.
const CANDIDATE_PATHS: [&str; 14] = [
    "etc/lamp/",
    "etc/lamp/lamp.conf",
    "etc/lamp/notes of mine.txt",
    "etc/others.conf",
    "home/pi/orders.csv",
    "opt/lamp",
    "opt/lamp/bin/lampd",
    "opt/other/",
    "var/lib/lamp/",
    "var/lib/lamp/tmp/x",
    "var/lib/other/data.db",
    "var/log/lamp/",
    "var/log/lamp/lamp-light.log",
    "env.sh",
];

/// Returns the mode of each path below a folder, and the text of each file.
fn read_tree(root: &Path) -> BTreeMap<String, (u32, Option<String>)> {
    let mut found = BTreeMap::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).into_iter().flatten() {
            let path = entry.unwrap().path();
            let meta = path.symlink_metadata().unwrap();
            let is_folder = meta.is_dir();
            let body = (!is_folder).then(|| std::fs::read_to_string(&path).unwrap_or_default());
            found.insert(path.display().to_string(), (meta.mode() & 0o7777, body));
            folders.extend(is_folder.then_some(path));
        }
    }
    found
}

/// Creates up to three random paths of `CANDIDATE_PATHS` in a host's folder. A name that ends in
/// `/` is an empty folder.
fn create_random_files(rng: &mut fastrand::Rng, root: &Path) {
    std::fs::create_dir_all(root).unwrap();
    for _ in 0..rng.usize(..4) {
        let name = CANDIDATE_PATHS[rng.usize(..CANDIDATE_PATHS.len())];
        let path = root.join(name);
        let folder = if name.ends_with('/') {
            Some(path.as_path())
        } else {
            path.parent()
        };
        // This fails if a parent is already a file.
        if std::fs::create_dir_all(folder.unwrap()).is_ok() && !path.is_dir() {
            std::fs::write(&path, format!("theirs {}\n", rng.usize(..1000))).unwrap();
            let mode = std::fs::Permissions::from_mode(0o640);
            std::fs::set_permissions(&path, mode).unwrap();
        }
    }
}

pub fn other_peoples_files_survive_killed_runs() {
    let mut rng = seeded_rng();
    let (mut deployed, mut refused) = (0, 0);
    for world in 0..100 {
        let cli = Cli::new();
        let root = cli.path("host");
        create_random_files(&mut rng, &root);
        let before = read_tree(&root);

        let inventory = cli.write_inventory(&format!(
            "cluster: lights\nhosts: {{ n1: {{ connection: local, address: {}, root: {} }} }}\nservices: {{ lamp: {{}} }}\n",
            address(90, 0),
            root.display()
        ));
        let templates = project_path("tests/fixtures/services");
        let run = |command: &str| {
            let args = [
                command,
                path_str(&inventory),
                "--yes",
                "--templates",
                path_str(&templates),
            ];
            RunningCommand::start(&mut cli.sdtd(&args))
        };

        for _ in 0..=rng.usize(..2) {
            let running = run(["deploy", "deploy", "destroy"][rng.usize(..3)]);
            if rng.usize(..2) == 0 {
                std::thread::sleep(Duration::from_millis(rng.u64(20..1500)));
                running.kill();
                continue;
            }
            match running.wait(120).code {
                Some(0) => deployed += 1,
                Some(6) => refused += 1,
                other => panic!("world {world}: exit {other:?}"),
            }
        }

        // A killed run may have left a step in progress.
        let last = run("destroy").wait(120);
        assert!(
            matches!(last.code, Some(0 | 6)),
            "world {world}: {}",
            last.combined()
        );
        assert_eq!(
            read_tree(&root),
            before,
            "world {world}: {}",
            last.combined()
        );
    }

    assert!(
        deployed > 0 && refused > 0,
        "{deployed} runs succeeded, {refused} refused"
    );
}
