//! A host that was broken into reaches neither the operator's machine nor a shell.
//!
//! 1. The local host h1 answers the facts script with a file, by way of a `timeout` in the `PATH`.
//! 2. A payload is put into each string of its honest answer in turn. All that [`parse_facts`] lets
//!    through are then combined, since a single rejected one would hide the others.
//! 3. The main commands run against that answer, on a terminal. h1's other scripts print the payload.
//!
//! A host that is alone is believed, so its values reach the most places. `scenarios/lying_host.rs`
//! has the lies that are valid.

use std::ops::Range;
use std::os::unix::fs::PermissionsExt as _;

use regex_lite::Regex;

use sdtd_catalog::Catalog;
use sdtd_facts::{FactsRequest, parse_facts};
use sdtd_plan::facts_requests;
use sdtd_run::fleet::assign_local_roots;

use crate::support::cli::{Cli, CommandOutput, path_str, run_with_timeout, sdtd_path};
use crate::support::hostile::record_with_all_fields;
use crate::support::plans;

const DESCRIPTOR: &str = r#"title: A service with a generated ID, a secret and a file among its data
versions: { "1": {} }
settings:
  cluster_id: { type: uuid, help: an ID, fixed: true }
  password: { type: secret, help: a password }
  motto: { type: text, help: a word, default: first }
roles:
  server:
    count: everywhere
    id: { first: 1, last: 9 }
    data: {}
    files:
      - { template: start.sh.j2, path: "{{ paths.config }}/start.sh", mode: "0700" }
      - { template: myid.j2, path: "{{ instance.data[0] }}/myid" }
    run: { command: [/bin/sh, "{{ paths.config }}/start.sh"], stop_within: 5 }
    status:
      role: { exec: { hook: hooks/role.sh, within: 5 } }
"#;
const START_SCRIPT: &str = ": {{ service.cluster_id }} {{ service.password }} {{ service.motto }}
exec sleep 600
";

/// Stands in for `timeout`, through which sdtd starts each script as `timeout -k 10 N sh -s`.
const TIMEOUT_SCRIPT: &str = r#"#!/bin/sh
home=${0%/bin/timeout} PATH=${PATH#*:}
[ "$4 $5" = 'sh -s' ] || exec timeout "$@"
script=$(mktemp "$home/script.XXXXXX"); cat >"$script"; exec <"$script"
if grep -q "^store=.*/h1/" "$script"; then
  if [ -e "$home/answer" ]; then exec cat "$home/answer"; fi
  timeout "$@" | tee "$home/honest"; exit
fi
[ -e "$home/answer" ] && grep -q /h1/ "$script" || exec timeout "$@"
cat "$home/payload"; cat "$home/payload" >&2
# The steps go on, although the real files differ from the answer.
sed 's/^ *return 101$/:/' | timeout "$@"
"#;

/// Sets the clipboard, hides the following text, and clears the screen with a C1 control.
const ESCAPES: [&str; 3] = ["\x1b]52;c;aGk=\x07", "\x1b[8m", "\u{9b}2J"];

/// A cluster of the service above, which is destroyed when dropped.
struct Cluster {
    cli: Cli,
    inventory: String,
}

impl Cluster {
    fn deploy(hosts: u8) -> Self {
        let cli = Cli::new();
        cli.write("my/idler/service.yaml", DESCRIPTOR);
        cli.write("my/idler/start.sh.j2", START_SCRIPT);
        cli.write("my/idler/myid.j2", "{{ instance.id }}\n");
        cli.write("my/idler/hooks/role.sh", "#!/bin/sh\necho idle\n");
        let timeout = cli.write("bin/timeout", TIMEOUT_SCRIPT);
        std::fs::set_permissions(timeout, std::fs::Permissions::from_mode(0o755)).unwrap();

        let hosts: String = (1..=hosts)
            .map(|n| format!("  h{n}: {{ connection: local, memory: 1G }}\n"))
            .collect();
        let inventory =
            format!("cluster: c\nhosts:\n{hosts}services:\n  idler: {{ motto: first }}\n");
        let cluster = Self { cli, inventory };
        for motto in ["first", "second"] {
            cluster.set_motto(motto);
            cluster.run("deploy").assert_success();
        }
        cluster
    }

    fn set_motto(&self, motto: &str) {
        self.cli
            .write_inventory(&self.inventory.replace("first", motto));
    }

    /// Runs sdtd on a terminal with colours, and asserts that no payload took effect.
    #[track_caller]
    fn run(&self, arguments: &str) -> CommandOutput {
        let line = format!("{} {arguments} --templates my --yes", sdtd_path());
        let mut script = self
            .cli
            .shell("PATH=$PWD/bin:$PATH exec script -qec \"$LINE\" /dev/null </dev/null");
        script.env("LINE", line).env("TERM", "xterm-256color");
        let output = run_with_timeout(script.env_remove("NO_COLOR").env_remove("CI"), 300);

        let text = output.combined();
        let shown = format!(
            "sdtd {arguments}: {:.4000}",
            text.escape_debug().to_string()
        );
        assert!(
            !text.contains("panicked") && output.code != Some(101),
            "{shown}"
        );
        assert!(
            !ESCAPES.iter().any(|escape| text.contains(escape)),
            "{shown}"
        );
        let markers = run_with_timeout(&mut self.cli.shell("find . -name MARKER"), 60);
        assert_eq!(markers.stdout, "", "{shown}");
        output
    }

    fn data_file(&self) -> String {
        let mut paths = self.request().paths.into_iter();
        paths.rfind(|path| path.ends_with("/server/myid")).unwrap()
    }

    fn request(&self) -> FactsRequest {
        let catalog = Catalog::load(&[self.cli.path("my")]).unwrap();
        let mut cluster = plans::cluster(&self.inventory, &catalog);
        assign_local_roots(&mut cluster, &self.cli.path("local"));
        facts_requests(&cluster, &catalog).remove("h1").unwrap()
    }

    /// Returns h1's answer to the facts script. The sizes of files are raised, since the parser
    /// restores the last line break of a file only if its size leaves room for it.
    fn honest_answer(&self) -> String {
        self.run("status").assert_success();
        let answer = std::fs::read_to_string(self.cli.path("honest")).unwrap();
        let size = Regex::new(r"(?m)^(path\t[^\t]*\t8...\t[^\t]*\t)\d+").unwrap();
        size.replace_all(&answer, "${1}9999999").into_owned()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(self.cli.path("answer"));
        self.cli.run(&["destroy", "--templates", "my", "--yes"]);
    }
}

/// A text for the strings of an answer. `MARKER` stands for a file that must never appear.
#[derive(Clone, Copy)]
enum Payload {
    Prefix(&'static str),
    Suffix(&'static str),
    /// Longer than any valid line. A file of many megabytes has a test of its own.
    Huge,
}

/// How a string is written in an answer.
#[derive(Clone, Copy)]
enum Encoding {
    Field,
    FileLine,
    Json,
}

/// Returns the place of each string in an answer: the fields of facts, the strings of JSON files,
/// the names in the ledger, and the lines of other files.
fn find_strings(answer: &str) -> Vec<(Range<usize>, Encoding)> {
    let fields = Regex::new(r"\t([^\t\n\x00]*)").unwrap();
    let quoted = Regex::new(r#""((?:[^"\\]|\\.)*)""#).unwrap();
    let whole_line = Regex::new(r"^\|(.*)").unwrap();

    let mut strings = Vec::new();
    let (mut start, mut file) = (0, "");
    for line in answer.split_inclusive('\n') {
        file = line.strip_prefix("text\t").map_or(file, str::trim_end);
        let (pattern, encoding) = match line.starts_with('|') {
            false => (&fields, Encoding::Field),
            true if file.ends_with(".json") => (&quoted, Encoding::Json),
            true if file.ends_with("/ledger") => (&quoted, Encoding::FileLine),
            true => (&whole_line, Encoding::FileLine),
        };
        for found in pattern.captures_iter(line) {
            let found = found.get(1).unwrap();
            strings.push((start + found.start()..start + found.end(), encoding));
        }
        start += line.len();
    }
    strings
}

/// Returns an answer with the payload in each string where it passes the parser.
fn inject(answer: &str, request: &FactsRequest, text: &str, is_prefix: bool) -> String {
    let count_markers = |answer: &str| {
        let facts = parse_facts(answer, request).ok()?;
        let is_intact = facts.damaged_files.is_empty();
        is_intact.then(|| format!("{facts:?}").matches("MARKER").count())
    };
    assert_eq!(count_markers(answer), Some(0), "{answer}");

    let mut combined = answer.to_owned();
    for (range, encoding) in find_strings(answer).into_iter().rev() {
        let encoded = match encoding {
            Encoding::Field => text.to_owned(),
            Encoding::FileLine => text.replace('\n', "\n|"),
            Encoding::Json => {
                let json = serde_json::to_string(text).unwrap();
                json[1..json.len() - 1].to_owned()
            }
        };
        let at = if is_prefix { range.start } else { range.end };
        let single = [&answer[..at], &encoded, &answer[at..]].concat();
        if count_markers(&single).is_some_and(|count| count > 0) {
            combined.insert_str(at, &encoded);
        }
    }
    assert_ne!(combined, answer, "the content of a file is never rejected");
    combined
}

/// Returns an answer whose record has every field.
fn with_full_record(answer: &str, request: &FactsRequest, folder: &str) -> String {
    let claim = parse_facts(answer, request).unwrap().record.unwrap();
    let honest: sdtd_facts::HostRecord = serde_json::from_value(serde_json::json!(claim)).unwrap();
    let json = serde_json::to_string(&record_with_all_fields(&honest, folder)).unwrap();
    let record = Regex::new(r"(?m)^(text\t.*/record\.json\n)(\|.*\n)+").unwrap();
    record
        .replace(answer, format!("${{1}}|{json}\n"))
        .into_owned()
}

fn attack(payload: Payload) {
    for hosts in [1, 3] {
        let cluster = Cluster::deploy(hosts);
        let (request, honest) = (cluster.request(), cluster.honest_answer());
        let marker = cluster.cli.path("MARKER");
        let text = match payload {
            Payload::Suffix(text @ "/../MARKER") => text.to_owned(),
            Payload::Prefix(text) | Payload::Suffix(text) => {
                text.replace("MARKER", path_str(&marker))
            }
            Payload::Huge => "x".repeat(5_000) + "MARKER",
        };
        cluster.cli.write("payload", &format!("{text}\n"));
        let is_prefix = matches!(payload, Payload::Prefix(_));

        let full = with_full_record(&honest, &request, path_str(&cluster.cli.path("local")));
        cluster.set_motto("third");
        for (answer, commands) in [
            (&full, &["status", "deploy -v"][..]),
            (
                &honest,
                &["status", "deploy -v", "rollback", "stop", "destroy"],
            ),
        ] {
            cluster
                .cli
                .write("answer", &inject(answer, &request, &text, is_prefix));
            for command in commands {
                cluster.run(command);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn line_breaks_add_no_command_and_no_directive() {
    attack(Payload::Suffix(
        "\ntouch MARKER\n  ProxyCommand touch MARKER\n",
    ));
}

#[test]
#[ignore = "slow"]
fn nuls_end_no_text() {
    attack(Payload::Suffix("\nSDTD_\0END\ntouch MARKER\n\0"));
}

#[test]
#[ignore = "slow"]
fn quotes_and_substitutions_stay_text() {
    attack(Payload::Suffix(
        "$(touch MARKER)`touch MARKER`'$(touch MARKER)'\"$(touch MARKER)\";touch MARKER",
    ));
}

#[test]
#[ignore = "slow"]
fn a_leading_dash_makes_no_option() {
    attack(Payload::Prefix("-oProxyCommand=touch MARKER #"));
}

#[test]
#[ignore = "slow"]
fn dots_lead_out_of_no_folder() {
    attack(Payload::Suffix("/../MARKER"));
}

#[test]
fn escapes_do_not_reach_the_terminal() {
    attack(Payload::Suffix("\x1b]52;c;aGk=\x07\x1b[8m\u{9b}2JMARKER"));
}

#[test]
#[ignore = "slow"]
fn huge_values_crash_nothing() {
    attack(Payload::Huge);
}

/// A record whose only other host has a second line of SSH configuration in its login name.
const FORGED_RECORD: &str = r#"{"format":1,"cluster":"c","host":"h1","placement":{},"numbers":{},"versions":{},"owns":[],"units":[],"hosts":{"old":{"address":"127.0.0.9","port":1,"user":"x\n  ProxyCommand touch MARKER"}}}"#;

#[test]
fn a_link_of_a_service_forges_no_record() {
    let cluster = Cluster::deploy(1);
    let target = format!(
        "x\npath\t/x/record.json\t81a4\troot\t0\t0\t-\ntext\t/x/record.json\n|{FORGED_RECORD}\n\
         record-path\t/x/record.json\nend"
    );
    std::fs::remove_file(cluster.data_file()).unwrap();
    std::os::unix::fs::symlink(target, cluster.data_file()).unwrap();

    cluster.run("status").assert_contains(&["myid", "damaged"]);
    cluster.run("deploy").assert_success();
    assert_eq!(std::fs::read(cluster.data_file()).unwrap(), b"1\n");
}

#[test]
fn a_record_with_an_invalid_login_is_damaged() {
    let cluster = Cluster::deploy(1);
    let record = format!("{}/record.json", cluster.request().state);
    std::fs::write(record, FORGED_RECORD).unwrap();

    cluster
        .run("status")
        .assert_contains(&["record.json", "damaged"]);
    cluster.run("stop").assert_success();
}

#[test]
fn a_huge_file_of_a_service_is_damaged_and_stops_no_command() {
    let cluster = Cluster::deploy(1);
    std::fs::write(cluster.data_file(), "0123456789abcdef\n".repeat(1 << 20)).unwrap();

    cluster.run("status").assert_contains(&["myid", "damaged"]);
    cluster.run("stop").assert_success();
    cluster.run("deploy").assert_success();
    assert_eq!(std::fs::read(cluster.data_file()).unwrap(), b"1\n");
}
