//! Fuzzing of inventories and of hosts' facts: no mutation causes a panic or a hang, and every
//! finding has a location. `SDTD_SEED=7` selects a seed.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use sdtd_facts::FactsRequest;
use sdtd_inventory::{
    FindingStyle, Findings, InventoryVariables, ReadContext, check_inventory, redact_inventory,
};

use crate::support::golden::project_path;
use crate::support::plans;
use crate::support::random::seeded_rng;

/// Fragments that mutations insert.
const PIECES: &[&str] = &[
    ":",
    ": ",
    "{",
    "}",
    "[",
    "]",
    "- ",
    "&a ",
    "*a",
    "!!int ",
    "|\n",
    ">\n",
    "\"",
    "'",
    "#",
    "%",
    "@",
    "`",
    ",",
    "\t",
    "\n",
    "\n  ",
    "~",
    "null",
    "true",
    "-1",
    "0",
    "99999999999999999999",
    "1e9",
    "${HOME}",
    "${X:-",
    "<<: ",
    "? ",
    "...\n",
    "---\n",
    "\u{feff}",
    "\u{0}",
    "é",
    "🦀",
    "hosts",
    "services",
    "topics",
    "on: all",
    "version: 9.9",
    "{{ host }}",
    "../../etc",
    "kafka",
    "java",
    "connection: local",
    "address: 127.0.0.1",
    "memory: 1Z",
    "heap: 1T",
];
/// Far more than any input needs, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(120);

/// The number of mutations in each test.
const ITERATIONS: u64 = 10_000;

/// Returns the text with one to four random changes.
fn mutate(text: &str, rng: &mut fastrand::Rng) -> String {
    let mut chars: Vec<char> = text.chars().collect();
    for _ in 0..rng.u64(1..5) {
        let at = |rng: &mut fastrand::Rng, len: usize| rng.usize(..len + 1);
        let from = at(rng, chars.len());
        let to = (from + at(rng, 30)).min(chars.len());
        match rng.u64(0..6) {
            0 => _ = chars.drain(from..to),
            1 => {
                let again = chars[from..to].to_vec();
                let into = at(rng, chars.len());
                chars.splice(into..into, again);
            }
            2 => chars.truncate(from),
            3 => chars[from..to].reverse(),
            _ => {
                let n = at(rng, PIECES.len() - 1);
                chars.splice(from..from, PIECES[n].chars());
            }
        }
    }
    chars.into_iter().collect()
}

/// Returns all inventories of the project, valid and invalid.
fn read_inventories() -> Vec<String> {
    let folders = [
        "inventories",
        "crates/inventory/tests/fixtures/good",
        "crates/inventory/tests/fixtures/bad",
    ];
    let mut texts = Vec::new();
    for folder in folders {
        for entry in std::fs::read_dir(project_path(folder)).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|e| e == "yaml") {
                texts.extend(std::fs::read_to_string(&path));
            }
        }
    }
    texts.sort();
    texts
}

/// Runs `work`; if it panics or takes too long, fails and shows the input.
fn assert_no_panic<T>(text: &str, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    let result = catch_unwind(AssertUnwindSafe(work));
    assert!(started.elapsed() < TIME_LIMIT, "it took too long:\n{text}");
    result.unwrap_or_else(|_| panic!("it panics on:\n{text}"))
}

#[test]
fn no_inventory_causes_a_panic_and_every_finding_has_a_location() {
    let (texts, catalog) = (read_inventories(), plans::catalog());
    let env = InventoryVariables::from([("HOME".to_owned(), "/home/me".to_owned())]);
    let (path, folder) = (Path::new("inventory.yaml"), Path::new("/inventories"));
    let context = ReadContext {
        catalog: &catalog,
        variables: &env,
        folder,
    };

    let mut rng = seeded_rng();
    let (mut good, mut bad) = (0, 0);
    for _ in 0..ITERATIONS {
        let which = rng.usize(..texts.len());
        let text = mutate(&texts[which], &mut rng);
        match assert_no_panic(&text, || check_inventory(&text, &context)) {
            // An accepted inventory must not make the planner or the redaction panic.
            Ok((cluster, _)) => {
                good += 1;
                let _ = assert_no_panic(&text, || plans::bare_plan(&cluster, &catalog, &[].into()));
                let _ = assert_no_panic(&text, || redact_inventory(&text, &env));
            }
            Err(findings) => {
                bad += 1;
                assert!(!findings.is_empty(), "refused without a finding:\n{text}");
                for finding in &findings {
                    // In YAML, a lone carriage return ends a line.
                    let lines = text.matches(['\n', '\r']).count() + 1;
                    let span = finding.span;
                    let inside = (1..=lines).contains(&span.line) && span.end <= text.len() + 1;
                    assert!(inside, "{finding:?} is outside of:\n{text}");
                }
                let findings = Findings::new(path, &text, findings);
                let shown = assert_no_panic(&text, || findings.render(FindingStyle::Plain));
                assert!(shown.contains("inventory.yaml:"), "{shown}\n{text}");
            }
        }
    }

    assert!(
        good > 0 && bad > 0,
        "{good} good, {bad} bad: the mutations are too weak or too strong"
    );
}

/// Returns the output of the facts script on this machine.
fn local_facts_output() -> String {
    let request = FactsRequest {
        state: "/nonexistent".to_owned(),
        store: "/".to_owned(),
        paths: [
            project_path("Cargo.toml").display().to_string(),
            "/etc".to_owned(),
        ]
        .into(),
        disks: ["/".to_owned()].into(),
        users: ["root".to_owned()].into(),
        units: ["some-unit".to_owned()].into(),
        ..FactsRequest::default()
    };
    let out = Command::new("sh")
        .args(["-c", &request.to_script()])
        .output()
        .unwrap();
    String::from_utf8_lossy(&out.stdout).into_owned()
}

#[test]
fn no_facts_output_causes_a_panic() {
    let original = local_facts_output();
    sdtd_facts::parse_facts(&original).expect("the unchanged output parses");

    let mut rng = seeded_rng();
    let mut refused = 0;
    for _ in 0..ITERATIONS {
        let text = mutate(&original, &mut rng);
        refused += u32::from(assert_no_panic(&text, || sdtd_facts::parse_facts(&text)).is_err());
    }
    assert!(refused > 0, "truncated output is refused");
}
