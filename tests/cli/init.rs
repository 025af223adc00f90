//! `sdtd init`: the inventory that it writes for flags and answers, which must yield a plan.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::support::cli::{Cli, CommandOutput, run_with_timeout, sdtd_in};
use crate::support::golden::{assert_no_diffs, diff_with_golden, project_path};
use crate::support::pty::in_terminal;

/// The name of each golden inventory, and the flags that produce it.
const GOLDEN_CASES: [(&str, &str); 8] = [
    (
        "five-boards",
        "--cluster velib --hosts pi[1-5].local --user pi --service kafka --count brokers=5",
    ),
    ("this-machine", "--cluster local --local 3 --service kafka"),
    ("kraft", "--cluster local --local 3 --service kafka:kraft"),
    ("one-host", "--cluster one --hosts db=10.0.0.7"),
    ("two-hosts", "--cluster two --hosts 10.0.0.7,10.0.0.8"),
    (
        "zookeeper-only",
        "--cluster z --hosts a.x.org,a.y.org,c --service zookeeper --user corp\\me",
    ),
    (
        "qualified-counts",
        "--cluster w --hosts h[1-6] --count kafka.brokers=6 --count zookeeper.servers=5",
    ),
    (
        "other-services",
        "--cluster odd --local 4 --service vault --service lamp --count shards=3 --templates odd",
    ),
];

/// A temporary working directory for sdtd.
struct Workspace(tempfile::TempDir);

impl Workspace {
    fn new() -> Self {
        let workspace = tempfile::tempdir().unwrap();
        // Link the test services here, so that a relative path can name them.
        symlink(
            project_path("tests/fixtures/services"),
            workspace.path().join("odd"),
        )
        .unwrap();
        Self(workspace)
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("inventory.yaml")
    }

    fn read_inventory(&self) -> Option<String> {
        std::fs::read_to_string(self.path()).ok()
    }

    fn sdtd(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = sdtd_in(self.0.path(), &self.0.path().join("home"), arguments);
        run_with_timeout(&mut command, 60)
    }

    fn init(&self, flags: &str) -> CommandOutput {
        let arguments: Vec<&str> = ["init"].into_iter().chain(flags.split(' ')).collect();
        self.sdtd(&arguments)
    }
}

#[test]
fn flags_write_an_inventory_that_plans() {
    let mut differences = Vec::new();
    for (name, flags) in GOLDEN_CASES {
        let workspace = Workspace::new();
        workspace
            .init(flags)
            .assert_success()
            .assert_contains(&["wrote inventory.yaml", "next: sdtd check"]);
        let text = workspace.read_inventory().unwrap();
        differences.extend(diff_with_golden(
            &project_path(&format!("tests/fixtures/init/{name}.yaml")),
            &text,
        ));

        // sdtd finds the inventory without being given its name.
        workspace
            .sdtd(&["plan", "--offline", "--templates", "odd"])
            .assert_success()
            .assert_contains(&["start "]);
    }
    assert_no_diffs(&differences);
}

/// Users will uncomment the samples, so they must be valid too.
#[test]
fn commented_samples_are_valid() {
    let workspace = Workspace::new();
    workspace.init("--hosts h[1-3]").assert_success();
    let text = workspace.read_inventory().unwrap();

    let uncommented = text
        .replace("# ssh:", "ssh:")
        .replace("# topics:\n# ", "topics:\n");
    assert_eq!(
        uncommented.matches('#').count() + 3,
        text.matches('#').count()
    );
    std::fs::write(workspace.path(), uncommented).unwrap();

    workspace
        .sdtd(&["plan", "--offline"])
        .assert_success()
        .assert_contains(&["start "]);
}

#[test]
fn an_existing_file_is_overwritten_only_with_force() {
    let workspace = Workspace::new();
    std::fs::write(workspace.path(), "mine\n").unwrap();
    for flags in ["--local 3", "--local 3 --yes"] {
        workspace
            .init(flags)
            .assert_code(6)
            .assert_contains(&["inventory.yaml exists already", "--force"]);
        assert_eq!(workspace.read_inventory().as_deref(), Some("mine\n"));
    }

    workspace.init("--local 3 --force").assert_success();
    assert!(
        workspace
            .read_inventory()
            .is_some_and(|text| text.contains("local"))
    );
    workspace
        .init("other.yaml --local 1")
        .assert_success()
        .assert_contains(&["next: sdtd check other.yaml"]);
}

#[test]
fn invalid_flags_are_reported_and_nothing_is_written() {
    for (flags, message) in [
        ("--yes", "add `--hosts LIST`"),
        (
            "--hosts pi_1,pi2:22",
            "`pi2:22` is not an address: it contains a port",
        ),
        ("--hosts h1,h1", "`h1` is listed twice"),
        ("--local 0", "write a number from 1 to 200"),
        ("--local 3 --cluster Big_One", "not a valid cluster name"),
        ("--local 3 --service kafak", "there is no service `kafak`"),
        ("--local 3 --count brokers=4", "there are only 3 hosts"),
        ("--local 3 --count servers=2", "`servers` must be odd"),
        (
            "--local 3 --count brokers=many",
            "`many` is not a valid number",
        ),
        (
            "--local 3 --count boats=1",
            "no service has a number of `boats`",
        ),
        ("--hosts h1 --user -x", "is not a login name"),
        ("--local 3 /", "/ is a folder"),
        ("--local 3 no/such/folder.yaml", "no/such/folder.yaml: "),
    ] {
        let workspace = Workspace::new();
        let output = workspace
            .init(&flags.replace("--user -x", "--user=-x"))
            .assert_contains(&[message]);
        assert!(output.code.is_some_and(|code| code != 0), "{flags}");
        assert_eq!(workspace.read_inventory(), None, "{flags}");
    }
}

#[test]
fn json_output_describes_the_inventory() {
    let workspace = Workspace::new();
    let output = workspace
        .init("--json --local 3 --cluster c")
        .assert_success();
    let document: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["inventory"], "inventory.yaml");
    assert_eq!(document["services"]["kafka"]["brokers"], 3);
}

fn run_with_answers(workspace: &Path, arguments: &[&str], answers: &[&str]) -> CommandOutput {
    in_terminal(workspace, arguments, &answers.join("\n"))
}

#[test]
fn on_a_terminal_an_invalid_answer_repeats_the_question() {
    let workspace = Workspace::new();
    let answers = [
        "Big One",
        "velib", // an invalid name, then a valid one
        "pi1:22",
        "pi[1-3].local",
        "pi",
        "", // the hosts, the SSH user, the default services
        "2",
        "3",
        "", // an even quorum, then an odd one; the default number of brokers
    ];

    run_with_answers(workspace.0.path(), &["init"], &answers)
        .assert_success()
        .assert_contains(&[
            "`Big One` is not a valid cluster name",
            "it contains a port",
            "must be odd",
        ])
        .assert_contains(&["[kafka]", "[3]", "wrote inventory.yaml"]);
    let text = workspace.read_inventory().unwrap();
    assert!(
        text.contains("ssh: { user: pi }") && text.contains("servers: 3"),
        "{text}"
    );

    // The file exists now, so only "y" overwrites it.
    run_with_answers(workspace.0.path(), &["init"], &[""]).assert_code(6);
    assert_eq!(workspace.read_inventory(), Some(text));
    run_with_answers(workspace.0.path(), &["init"], &["y", "", "4", "", "", ""]).assert_success();
    let text = workspace.read_inventory().unwrap();
    assert!(text.contains("n4: { connection: local"), "{text}");
}

#[test]
fn each_written_example_matches_the_repository() {
    let cli = Cli::new();
    for entry in std::fs::read_dir(project_path("examples")).unwrap() {
        let source = entry.unwrap().path();
        if !source.is_dir() {
            continue;
        }
        let name = source.file_name().unwrap().to_str().unwrap();
        cli.run(&["init", "--example", name]).assert_success();

        // Compare only tracked files: a build or a deploy may have left others in that folder.
        let mut git = std::process::Command::new("git");
        let tracked = run_with_timeout(git.arg("ls-files").current_dir(&source), 60);
        let tracked = tracked.assert_success().stdout;
        for file in tracked.lines().filter(|file| !file.ends_with(".png")) {
            let written = std::fs::read(cli.path(name).join(file)).ok();
            let expected = std::fs::read(source.join(file)).ok();
            assert!(
                written == expected,
                "examples/contents.in lacks {name}/{file}"
            );
        }
        cli.run(&["plan", "--offline", &format!("{name}/inventory.yaml")])
            .assert_success();
    }
}

#[test]
fn an_example_overwrites_nothing() {
    let cli = Cli::new();
    cli.run(&["init", "--example", "local"]).assert_success();
    let edited = cli.write("local/inventory.yaml", "mine");
    cli.run(&["init", "--example", "local"])
        .assert_code(6)
        .assert_contains(&["`local` exists already"]);
    assert_eq!(std::fs::read_to_string(edited).unwrap(), "mine");

    cli.run(&["init", "--example", "wether"])
        .assert_code(2)
        .assert_contains(&["weather"]);
}
