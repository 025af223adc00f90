//! Replays one recorded run through every reporter.

mod recorded;

use std::fs;
use std::io::{self, Write};

use recorded::{recorded, waiting};

use sdtd_model::event::{EventKind, SCHEMA_VERSION};

use super::*;
use crate::report::OutputResult;

fn plain(level: Verbosity) -> String {
    let (out, seen) = Output::captured();
    replay(&recorded(), &mut PlainReporter::new(out, level)).expect("memory takes all");
    seen.text()
}

#[test]
fn plain_lines() {
    insta::assert_snapshot!("plain", plain(Verbosity::Normal));
}

#[test]
fn quiet_shows_only_failures_warnings_and_summary() {
    insta::assert_snapshot!("quiet", plain(Verbosity::Quiet));
}

#[test]
fn verbose_shows_each_step() {
    insta::assert_snapshot!("verbose", plain(Verbosity::Verbose));
}

#[test]
fn piped_output_has_no_escape_sequences() {
    assert!(!plain(Verbosity::Verbose).contains('\x1b'));
}

#[test]
fn json_events_round_trip() {
    let (out, seen) = Output::captured();
    replay(&recorded(), &mut JsonReporter::new(out)).expect("memory takes all");
    let text = seen.text();
    let back: Result<Vec<Event>, _> = text.lines().map(serde_json::from_str).collect();
    assert_eq!(back.expect("each line is an event"), recorded());
    assert!(text.starts_with(r#"{"v":1,"at_ms":0,"event":"run-started","command":"deploy""#));
}

#[test]
fn repeated_wait_reason_is_rate_limited() {
    let (out, seen) = Output::captured();
    let mut plain = PlainReporter::new(out, Verbosity::Normal);
    for at_ms in (0..61_000).step_by(1000) {
        let event = Event {
            v: SCHEMA_VERSION,
            at_ms,
            kind: waiting(),
        };
        plain.on_event(&event).expect("memory takes all");
    }
    assert_eq!(seen.text().lines().count(), 3, "{}", seen.text());
}

#[test]
fn run_log_replays_the_same_output() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = RunLog::new(dir.path(), SecretMask::default());
    replay(&recorded(), &mut log).expect("the disk takes it");
    let paths = list_logs(dir.path()).expect("a directory of logs");
    assert_eq!(paths, [dir.path().join("runs/20260102T030405Z-ab12.jsonl")]);

    let events = read_log(&paths[0]).expect("a whole log");
    assert!(matches!(events[0].kind, EventKind::RunStarted { .. }));
    let (out, seen) = Output::captured();
    replay(&events, &mut PlainReporter::new(out, Verbosity::Normal)).expect("memory takes all");
    assert_eq!(seen.text(), plain(Verbosity::Normal));

    let sent: Vec<_> = events
        .iter()
        .filter_map(|event| match event.kind {
            EventKind::Transfer { done, .. } => Some(done >> 20),
            _ => None,
        })
        .collect();
    assert_eq!(sent, [1, 4], "one a second, and the last");
}

#[test]
fn truncated_last_line_is_skipped_and_invalid_line_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = RunLog::new(dir.path(), SecretMask::default());
    replay(&recorded(), &mut log).expect("the disk takes it");
    let path = RunLog::path_of_run(dir.path(), "20260102T030405Z-ab12");
    let whole = fs::read(&path).expect("a log");
    let count = read_log(&path).expect("a whole log").len();

    fs::write(&path, &whole[..whole.len() - 20]).expect("the disk takes it");
    assert_eq!(read_log(&path).expect("a torn log").len(), count - 1);

    let bad = [b"{\"v\":1}\n".as_slice(), &whole].concat();
    fs::write(&path, bad).expect("the disk takes it");
    assert!(matches!(
        read_log(&path),
        Err(RunLogError::Line { line: 1, .. })
    ));
    assert!(
        list_logs(&dir.path().join("none"))
            .expect("nothing there")
            .is_empty()
    );
}

#[test]
fn secrets_reach_neither_screen_nor_disk() {
    let dir = tempfile::tempdir().expect("a directory");
    let secrets = SecretMask::new(["BindException"]);
    let (plain, seen) = Output::captured();
    let (json, lines) = Output::captured();
    let mut reporters = Reporters::from_reporters(vec![
        Box::new(PlainReporter::new(
            plain.with_mask(secrets.clone()),
            Verbosity::Verbose,
        )),
        Box::new(JsonReporter::new(json.with_mask(secrets.clone()))),
        Box::new(RunLog::new(dir.path(), secrets)),
    ]);
    replay(&recorded(), &mut reporters).expect("memory takes all");
    let log = fs::read_to_string(&list_logs(dir.path()).expect("logs")[0]).expect("a log");
    for text in [seen.text(), lines.text(), log] {
        assert!(
            text.contains("••••: in use") && !text.contains("BindException"),
            "{text}"
        );
    }
}

#[test]
fn failing_reporter_is_dropped_and_the_run_continues() {
    struct Full;
    impl Reporter for Full {
        fn on_event(&mut self, _: &Event) -> OutputResult {
            Err(io::Error::from(io::ErrorKind::StorageFull).into())
        }
    }
    let (out, seen) = Output::captured();
    let mut reporters = Reporters::from_reporters(vec![
        Box::new(Full),
        Box::new(PlainReporter::new(out, Verbosity::Quiet)),
    ]);
    let events = recorded();
    assert!(reporters.on_event(&events[0]).is_err());
    assert!(replay(&events[1..], &mut reporters).is_ok());
    assert!(
        seen.text()
            .contains("can't be written any more: no storage space")
    );
    assert!(seen.text().contains("next: sdtd deploy shelf.yaml"));
}

/// Writes lines to the same in-memory terminal that shows the progress rows.
struct TerminalWriter(indicatif::InMemoryTerm);

impl Write for TerminalWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        use indicatif::TermLike;
        let text = String::from_utf8_lossy(bytes);
        self.0.write_str(&text.replace('\n', "\r\n"))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn terminal_shows_live_rows_below_finished_lines() {
    let term = indicatif::InMemoryTerm::new(60, 100);
    let out = Output::to_writer(TerminalWriter(term.clone()), anstream::ColorChoice::Never);
    let mut terminal = TerminalReporter::in_memory(term.clone(), out, Verbosity::Normal);
    let mut screens = Vec::new();
    for event in recorded() {
        terminal.on_event(&event).expect("memory takes all");
        if [1100, 5200, 6500, 7200, 9400].contains(&event.at_ms) {
            screens.push(format!(
                "--- {} ms\n{}",
                event.at_ms,
                normalize_timing(&term.contents())
            ));
        }
    }
    screens.push(format!("--- end\n{}", term.contents()));
    insta::assert_snapshot!("terminal", screens.join("\n"));
}

#[test]
fn backup_progress_row_is_removed_when_its_store_is_saved() {
    use sdtd_model::event::{EventKind, Outcome};

    for store in ["shop", "shop.app@pi1"] {
        let term = indicatif::InMemoryTerm::new(60, 100);
        let out = Output::to_writer(TerminalWriter(term.clone()), anstream::ColorChoice::Never);
        let mut terminal = TerminalReporter::in_memory(term.clone(), out, Verbosity::Normal);
        let mut event = recorded().remove(0);

        event.kind = EventKind::BackupProgress {
            service: "shop".to_owned(),
            done: 1 << 20,
        };
        terminal.on_event(&event).expect("memory takes all");
        assert!(term.contents().contains("copying"), "{store}");

        event.kind = EventKind::Checked {
            who: store.to_owned(),
            what: "saved".to_owned(),
            outcome: Outcome::Changed,
        };
        terminal.on_event(&event).expect("memory takes all");
        assert!(!term.contents().contains("copying"), "{store}");
    }
}

/// Replaces the timing-dependent parts of a screen with fixed text: rates, clocks and spinners.
fn normalize_timing(screen: &str) -> String {
    let fixes = [
        (r"(%) +[0-9.]+ [A-Za-z]+/s  ", "$1  (rate)  "),
        (r" [ 0-9]{3}[0-9]s  ", "   0s  "),
        ("[⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏]", "⠋"),
    ];
    fixes
        .iter()
        .fold(screen.to_owned(), |screen, (pattern, with)| {
            let pattern = regex_lite::Regex::new(pattern).expect("a good pattern");
            pattern.replace_all(&screen, *with).into_owned()
        })
}
