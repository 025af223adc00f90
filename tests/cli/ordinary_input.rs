//! Files as Windows, word processors and other tools save them; and what ends a command.

use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};

const INVENTORY: &str = "cluster: c
hosts:
  a: { address: a.local, memory: 2G }
security: on
services:
  kafka:
    version: 4.4.0
    combined: true
    brokers: 1
    heap: 512M
topics:
  t:
    config: { compression.type: lz4 }
";

/// Returns a text as Notepad and PowerShell 5 save it.
fn windows_forms(text: &str) -> [Vec<u8>; 3] {
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        marked.clone().into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ]
}

fn write_private(cli: &Cli, name: &str, bytes: impl AsRef<[u8]>) {
    std::fs::write(cli.path(name), bytes).unwrap();
    std::fs::set_permissions(cli.path(name), std::fs::Permissions::from_mode(0o600)).unwrap();
}

fn plan(cli: &Cli, inventory: impl AsRef<[u8]>) -> CommandOutput {
    write_private(cli, "inventory.yaml", inventory);
    cli.run(&["plan", "--offline"])
}

fn run_shell(cli: &Cli, script: &str) -> CommandOutput {
    run_with_timeout(&mut cli.shell(script), 120)
}

#[test]
fn an_inventory_gives_the_same_plan_however_it_was_saved_or_spelt() {
    let cli = Cli::new();
    let clean = plan(&cli, INVENTORY).assert_success().stdout;
    let spelt = INVENTORY
        .replace("combined: true", "combined: True")
        .replace("security: on", "security: true\nx-local: &heap 512M")
        .replace("heap: 512M", "heap: *heap")
        .replace("2G", "2 Go")
        + "---\n";
    for saved in windows_forms(INVENTORY).into_iter().chain([spelt.into()]) {
        assert_eq!(plan(&cli, saved).assert_success().stdout, clean);
    }
}

#[test]
fn one_error_names_what_is_wrong_with_a_pasted_inventory() {
    let cli = Cli::new();
    let edit = |old, new| INVENTORY.replace(old, new);
    let many = |line: fn(u32) -> String, count| (0..count).map(line).collect::<String>();
    let (hosts, topics) = (
        many(|n| format!("  h{n}: h{n}.local\n"), 5000),
        many(|n| format!("  t{n}: {{}}\n"), 40_000),
    );
    for (text, cause) in [
        (edit("heap: ", "heap:\u{a0}"), "a no-break space (U+00A0)"),
        (edit("  ", "\u{a0}\u{a0}"), "a no-break space (U+00A0)"),
        (edit("heap", "he\u{200b}ap"), "U+200B"),
        (edit("lz4", "“lz4”"), "typographic quote"),
        (edit("4.4.0", "“4.4.0”"), "typographic quote"),
        (
            edit("compression.type: lz4", "cleanup.policy: compact,delete"),
            "a comma ends a value",
        ),
        (format!("```yaml\n{INVENTORY}```\n"), "Markdown"),
        ("[kafka]\npi1 ansible_host=10.0.0.1\n".to_owned(), "Ansible"),
        ("all:\n  hosts:\n    pi1:\n".to_owned(), "Ansible"),
        (
            INVENTORY.chars().flat_map(|c| [c, '\0']).collect(),
            "UTF-16 without",
        ),
        (edit("brokers: 1", "brokers: 5000"), "`brokers` is 5000"),
        (edit("hosts:\n", &format!("hosts:\n{hosts}")), "5001 hosts"),
        (format!("{INVENTORY}{topics}"), "40001 topics"),
    ] {
        let refused = plan(&cli, text).assert_code(2).assert_contains(&[cause]);
        assert_eq!(refused.combined().matches("error[").count(), 1, "{refused}");
    }
}

#[test]
fn secrets_are_read_in_each_encoding_and_a_fault_is_named_without_its_value() {
    let cli = Cli::new();
    let inventory = format!(
        "secrets: {{ file: s.yaml }}\n{}",
        INVENTORY.replace("512M", "${HEAP}")
    );
    for saved in windows_forms("variables:\n  HEAP: \"512M\"\n") {
        write_private(&cli, "s.yaml", saved);
        plan(&cli, &inventory).assert_success();
    }
    for (text, cause) in [
        (
            &b"variables:\n\tHEAP: hidden\n"[..],
            "line 2 is indented with a tab",
        ),
        (
            b"variables:\n\xc2\xa0\xc2\xa0HEAP: hidden\n",
            "line 2 has a no-break space",
        ),
        (b"# mine\nHEAP=hidden\n", "line 2 has the form `NAME=value`"),
        (b"variables:\n  HEAP: hidden\xe9\n", "line 2 is not UTF-8"),
    ] {
        write_private(&cli, "s.yaml", text);
        let refused = plan(&cli, &inventory).assert_code(2);
        assert!(
            !refused
                .assert_contains(&[cause])
                .combined()
                .contains("hidden")
        );
    }
}

#[test]
fn a_mistyped_requirement_is_corrected_and_not_taken_for_code() {
    let cli = Cli::new();
    for saved in windows_forms("six=1.16.0\nclick\u{a0}8.1.8\n") {
        write_private(&cli, "requirements.txt", saved);
        let refused = cli.run(&["lock-requirements", "requirements.txt"]);
        let refused = refused.assert_contains(&["`six==1.16.0`", "U+00A0", "`click==8.1.8`"]);
        assert!(!refused.combined().contains("--yes"), "{refused}");
    }
}

#[test]
fn a_sql_job_and_a_service_give_the_same_plan_however_they_were_saved() {
    let cli = Cli::new();
    cli.write("my/talker/service.yaml", TALKER);
    cli.write_inventory(
        "cluster: c\nhosts: { a: { address: a.local, memory: 8G } }\n\
         services: { talker: {}, flink: { jobmanagers: 1, taskmanagers: 1 } }\njobs: { j: { file: j.sql } }\n",
    );
    let sql = "SET 'pipeline.name' = 'été';\nINSERT INTO a SELECT * FROM b;\n";
    let plan = || cli.run(&["plan", "--offline", "--json", "--templates", "my"]);
    cli.write("j.sql", "INSERT INTO a SELECT * FROM c;\n");
    let of_other_job = plan().assert_success().stdout;
    cli.write("j.sql", &sql.replace('\n', "\r\n"));
    let clean = plan().assert_success().stdout;
    assert_ne!(clean, of_other_job);

    for (descriptor, sql) in windows_forms(TALKER).into_iter().zip(windows_forms(sql)) {
        write_private(&cli, "my/talker/service.yaml", descriptor);
        write_private(&cli, "j.sql", sql);
        assert_eq!(plan().assert_success().stdout, clean);
    }
}

#[test]
fn an_invisible_character_in_a_drill_is_named() {
    let cli = Cli::new();
    cli.write_inventory(&format!("drills: allowed\n{INVENTORY}"));
    for saved in windows_forms("title: Mine\ndo:\u{a0}kill\n") {
        write_private(&cli, "mine.yaml", saved);
        let refused = cli.run(&["drill", "run", "mine.yaml"]).assert_code(2);
        refused.assert_contains(&["line 2 has a no-break space"]);
    }
}

#[test]
fn a_folder_and_a_variable_that_are_not_utf8_do_no_harm() {
    let cli = Cli::new();
    let folder = cli.path("").join(std::ffi::OsStr::from_bytes(b"\xe9t\xe9"));
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("inventory.yaml"), INVENTORY).unwrap();
    let mut command = cli.sdtd(&["plan", "--offline"]);
    run_with_timeout(command.current_dir(&folder).env("PWD", &folder), 120).assert_success();
}

const TALKER: &str = r#"title: A service that sleeps
versions: { "1": {} }
roles:
  server:
    count: everywhere
    run: { command: [/bin/sleep, "600"], stop_within: 5 }
"#;

struct TalkerCluster(Cli);

impl Drop for TalkerCluster {
    fn drop(&mut self) {
        self.0.run(&["destroy", "--templates", "my", "--yes"]);
    }
}

#[test]
fn a_closed_pipe_ends_a_command_and_a_large_log_gives_its_last_lines() {
    let cluster = TalkerCluster(Cli::new());
    let cli = &cluster.0;
    cli.write("my/talker/service.yaml", TALKER);
    cli.write_inventory(
        "cluster: c\nhosts: { a: { connection: local, address: 127.0.9.57 } }\nservices: { talker: {} }\n",
    );
    let run = |script: &str| run_shell(cli, &script.replace("sdtd", "sdtd --templates my"));
    run("sdtd deploy --yes").assert_success();
    run("sdtd status --watch | head -n 1").assert_success();

    let log = "local/c/a/var/log/talker/talker-server.log";
    run(&format!("seq -f %0999.0f 20000 >{log}")).assert_success();
    let tail = run("sdtd logs --lines 20000 | tail -n 1").assert_success();
    tail.assert_contains(&["0020000", "only the last 15728 lines"]);
    run("sdtd logs --follow --lines 1 | head -n 1").assert_success();
    run(&format!("sdtd exec cat \"$PWD/{log}\" >/dev/null"))
        .assert_code(1)
        .assert_contains(&["more than 16 MiB"]);
}
