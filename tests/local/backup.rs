//! Every built-in store is filled, backed up, and restored onto a host with another name and other
//! passwords.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use super::{DestroyOnDrop, address, cluster_index};
use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::golden::project_path;
use crate::support::harness::{is_switched_on, skip, skip_unless_root};

/// The address of the first host, and of the one that replaces it.
fn host_address(cli: &Cli, number: u32) -> String {
    address(20 + 3 * cluster_index(cli) + number, 0)
}

/// Deploys one small server of each store on a single host.
fn deploy_stores<'a>(cli: &'a Cli, host: &str, address: &str) -> DestroyOnDrop<'a> {
    let inventory =
        std::fs::read_to_string(project_path("tests/fixtures/backup-stores/inventory.yaml"))
            .unwrap();
    let path = cli.write_inventory(&inventory.replace("HOST", host).replace("ADDRESS", address));
    let cleanup = DestroyOnDrop(cli, path);
    run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 900).assert_success();
    cleanup
}

/// Runs an action of the script that uses the stores through their own clients, and returns its
/// output.
fn run_clients(cli: &Cli, action: &str, host: &str, address: &str) -> String {
    let (script, root) = (
        project_path("tests/fixtures/backup-stores/clients.sh"),
        cli.path(&format!("local/tried/{host}")),
    );
    let line = format!(
        "sh '{}' {action} '{}' {address}",
        path_str(&script),
        path_str(&root)
    );
    run_with_timeout(&mut cli.shell(&line), 300)
        .assert_success()
        .stdout
}

/// PostgreSQL refuses to run as root, so its own user must be able to enter the home.
pub(super) fn make_home_traversable(cli: &Cli) {
    skip_unless_root("to install packages");
    std::fs::set_permissions(cli.path(""), Permissions::from_mode(0o755)).unwrap();
    let home = cli.path("");
    let mut modes = home
        .ancestors()
        .map(|folder| folder.metadata().unwrap().permissions().mode());
    if modes.any(|mode| mode & 0o001 == 0) {
        skip("other users can't enter TMPDIR, and PostgreSQL must");
    }
}

/// Returns the lines of `clients.sh show` that stay true however old a backup is.
fn time_independent_lines(shown: &str) -> String {
    let lines = shown.split_inclusive('\n');
    lines
        .filter(|line| !line.starts_with("expires: "))
        .collect()
}

/// Keeps the backup in `saved` as a fixture, unless this release has one already.
fn keep_backup_of_new_release(cli: &Cli, shown: &str) {
    let release = concat!(
        env!("CARGO_PKG_VERSION_MAJOR"),
        ".",
        env!("CARGO_PKG_VERSION_MINOR")
    );
    let folder = project_path("tests/fixtures/backups").join(release);
    if !folder.exists() {
        let copy = format!("mkdir -p '{0}' && cp -R saved '{0}'", path_str(&folder));
        run_with_timeout(&mut cli.shell(&copy), 60).assert_success();
        std::fs::write(folder.join("content.txt"), time_independent_lines(shown)).unwrap();
    }
}

/// Records with an expiry date are not compared. The point in InfluxDB's policy `week` was moved
/// back a year in the backup of 1.0, so that it restores the same on any day.
pub fn the_backups_of_all_releases_are_restored() {
    for release in std::fs::read_dir(project_path("tests/fixtures/backups")).unwrap() {
        let (release, cli) = (release.unwrap().path(), Cli::new());
        make_home_traversable(&cli);
        let address = host_address(&cli, 1);
        let _cluster = deploy_stores(&cli, "new", &address);

        let saved = release.join("saved");
        let mut restore = cli.sdtd(&["restore", "--from", path_str(&saved), "--yes"]);
        run_with_timeout(&mut restore, 600).assert_success();

        assert_eq!(
            time_independent_lines(&run_clients(&cli, "show", "new", &address)),
            std::fs::read_to_string(release.join("content.txt")).unwrap()
        );
    }
}

pub fn all_stores_are_the_same_after_a_restore_onto_another_host() {
    let cli = Cli::new();
    make_home_traversable(&cli);

    let (old, new) = (host_address(&cli, 1), host_address(&cli, 2));
    let first_cluster = deploy_stores(&cli, "old", &old);
    run_clients(&cli, "fill", "old", &old);
    let before = run_clients(&cli, "show", "old", &old);
    cli.run(&["backup", "--to", "saved"]).assert_success();
    drop(first_cluster);
    if is_switched_on("UPDATE_GOLDEN") {
        keep_backup_of_new_release(&cli, &before);
    }

    let _second_cluster = deploy_stores(&cli, "new", &new);
    let mut restore = cli.sdtd(&["restore", "--from", "saved", "--yes"]);
    let restored = run_with_timeout(&mut restore, 600).assert_success();

    restored.assert_contains(&["the data agree with the backup"]);
    assert_eq!(run_clients(&cli, "show", "new", &new), before);

    // Now every store has data to lose, so each is rehearsed first.
    run_clients(&cli, "change", "new", &new);
    let replaced = run_with_timeout(restore.arg("--replace"), 900).assert_success();
    assert_eq!(
        replaced.combined().matches("loaded and read back").count(),
        7,
        "{replaced}"
    );
    assert_eq!(run_clients(&cli, "show", "new", &new), before);
    cli.run(&["plan", "--check"]).assert_success();
    super::assert_no_stray_configuration(&cli);
}

pub fn an_hdfs_backup_restores_the_snapshot_setting_and_reports_a_deleted_file() {
    let cli = Cli::new();
    let inventory = cli.write_inventory(&format!(
        "cluster: tried\nhosts: {{ n1: {{ connection: local, address: {} }} }}\n\
         services: {{ hdfs: {{ datanodes: 1, heap: 160M }} }}\n",
        host_address(&cli, 1)
    ));
    let _cluster = DestroyOnDrop(&cli, inventory);
    run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 900).assert_success();
    let shell = |script: &str| {
        let script = format!(". local/tried/n1/env.sh; {script}");
        run_with_timeout(&mut cli.shell(&script), 300)
    };
    shell(
        "head -c 40M /dev/zero | hdfs dfs -Ddfs.blocksize=1m -put - /large && hdfs dfs -mkdir /own",
    )
    .assert_success();

    // HDFS refuses nested snapshottable directories, so this fails if `/` was left snapshottable.
    cli.run(&["backup", "--to", "saved"]).assert_success();
    shell("hdfs dfsadmin -allowSnapshot /own").assert_success();

    // Now the dump has no snapshot. Its reader pauses until the file's blocks are gone.
    shell(
        "sh local/tried/n1/etc/hdfs/java.sh HdfsBackup dump /tmp | {
            head -c 2M && hdfs dfs -rm -skipTrash /large
            while find local -name 'blk_*' -size +500k | grep -q .; do sleep 1; done
            cat
         } >/dev/null",
    )
    .assert_contains(&[
        "there is no snapshot",
        "@failed the file /large can't be read",
    ]);

    // HDFS refuses to rename a directory that has snapshots, and its ancestors.
    shell(
        "hdfs dfs -mkdir -p /a/b; echo first | hdfs dfs -put - /a/b/f
         hdfs dfsadmin -allowSnapshot /a/b; hdfs dfs -createSnapshot /a/b mine
         sdtd backup --to saved
         echo second | hdfs dfs -put -f - /a/b/f; hdfs dfs -touchz /a/later; hdfs dfs -chmod 700 /a/b
         sdtd restore --from saved --replace --yes
         hdfs dfs -test -e /a/later || echo gone
         echo $(hdfs dfs -cat /a/b/f /a/b/.snapshot/mine/f) $(hdfs dfs -stat %a /a/b)",
    )
    .assert_success()
    .assert_contains(&["gone\nfirst first 755"]);
}
