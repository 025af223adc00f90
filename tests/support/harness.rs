//! Runs a test on a real cluster so that a failure can be understood without another run.
//!
//! 1. Every command that the test runs goes to a transcript, with its whole output.
//! 2. When the test fails, the hosts' logs are saved beside the transcript, in
//!    `target/test-failures/NAME/`. That folder is removed when the test passes.
//! 3. The failure message has the output of the last sdtd command and the last errors in the hosts'
//!    logs. The failed assertion comes last, where a reader looks first.
//! 4. A test that can't run on this machine counts as ignored, with its reason. In CI it fails.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};

use libtest_mimic::{Completion, Failed};

use super::golden::list_files_recursively;

/// The number of error lines that a failure message shows of each host's log file.
const SHOWN_ERRORS: usize = 3;
const TRANSCRIPT_FILE: &str = "commands.txt";

/// The transcript of the running cluster test. Cluster tests run one at a time.
static RECORDING: Mutex<Option<Recording>> = Mutex::new(None);

thread_local! {
    /// Where this thread last panicked, and why. `None` unless it is running a cluster test.
    static PANIC_MESSAGE: RefCell<Option<String>> = const { RefCell::new(None) };
}

struct Recording {
    folder: PathBuf,
    transcript: File,
    last_sdtd_command: String,
    has_reported: bool,
}

/// The panic payload of [`skip`].
struct Skipped(String);

/// Whether the simulator's tests try every step (`./test --full`), instead of a fixed sample.
pub fn is_exhaustive() -> bool {
    is_switched_on("SDTD_FULL")
}

/// Whether an environment variable is set to 1.
pub fn is_switched_on(variable: &str) -> bool {
    std::env::var(variable).as_deref() == Ok("1")
}

/// Ends a cluster test as ignored.
pub fn skip(reason: &str) -> ! {
    resume_unwind(Box::new(Skipped(reason.to_owned())))
}

/// Ends a cluster test as ignored unless a program is installed.
pub fn skip_unless_installed(program: &str) {
    if let Some(advice) = sdtd_testkit::installation_advice(&[program]) {
        skip(&advice);
    }
}

/// Ends a cluster test as ignored unless it runs as root; `purpose` says what for.
pub fn skip_unless_root(purpose: &str) {
    if !rustix::process::geteuid().is_root() {
        skip(&format!("needs root, {purpose}"));
    }
}

/// Prints a measurement or a step of a long test immediately, and adds it to the transcript.
pub fn report_progress(text: &str) {
    if let Some(recording) = RECORDING.lock().unwrap().as_mut() {
        let _ = writeln!(recording.transcript, "# {text}");
        // The harness has printed the test's name, and left that line open for the result.
        if !std::mem::replace(&mut recording.has_reported, true) {
            eprintln!();
        }
    }
    let _ = writeln!(std::io::stderr(), "    {text}");
}

/// Polls a condition every second until it holds, and fails after `seconds`.
pub fn wait_until(what: &str, seconds: u64, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !holds() {
        assert!(Instant::now() < deadline, "not within {seconds} s: {what}");
        super::timeout::check();
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// Adds a command and its output to the transcript.
pub fn record_command(entry: &str, is_sdtd: bool) {
    let mut recording = RECORDING.lock().unwrap();
    let Some(recording) = recording.as_mut() else {
        // The standard harness keeps what a test prints, and shows it if the test fails.
        eprintln!("{entry}");
        return;
    };
    let _ = writeln!(recording.transcript, "{entry}\n");
    if is_sdtd && !std::thread::panicking() {
        entry.clone_into(&mut recording.last_sdtd_command);
    }
}

/// Returns the folder in which the hosts' logs of the running cluster test are kept.
pub fn host_logs_folder() -> PathBuf {
    let recording = RECORDING.lock().unwrap();
    let recording = recording.as_ref().expect("a cluster test is running");
    recording.folder.join("hosts")
}

/// Returns the commands that the running cluster test has run, with their output.
pub fn read_transcript() -> String {
    let path = host_logs_folder().with_file_name(TRANSCRIPT_FILE);
    fs::read_to_string(path).unwrap()
}

/// Runs a cluster test. If it fails, `on_failure` is called to fill [`host_logs_folder`].
pub fn run_cluster_test(
    name: &str,
    test: impl FnOnce(),
    on_failure: impl FnOnce(),
) -> Result<Completion, Failed> {
    let folder = start_recording(name);
    let started = Instant::now();
    let outcome = catch_unwind(AssertUnwindSafe(test));
    let panic_message = PANIC_MESSAGE.take().unwrap_or_default();

    let result = match outcome.map_err(|payload| payload.downcast::<Skipped>()) {
        Ok(()) => {
            eprint!("{} s ", started.elapsed().as_secs());
            Ok(Completion::Completed)
        }
        Err(Ok(skipped)) if std::env::var("CI").as_deref() == Ok("true") => {
            Err(format!("CI may skip nothing, but: {}", skipped.0).into())
        }
        Err(Ok(skipped)) => Ok(Completion::ignored_with(skipped.0)),
        Err(Err(_)) => {
            on_failure();
            let mut recording = RECORDING.lock().unwrap().take().unwrap();
            // The harness prints failures after the last test, which may be hours away.
            let _ = writeln!(recording.transcript, "# The test {panic_message}");
            return Err(describe_failure(&recording, &panic_message).into());
        }
    };
    RECORDING.lock().unwrap().take();
    fs::remove_dir_all(folder).unwrap();
    result
}

/// Creates the empty folder of a test, and returns it.
fn start_recording(name: &str) -> PathBuf {
    // The default hook prints a panic immediately, far above the report that explains it.
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let default_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANIC_MESSAGE.with_borrow_mut(|message| match message {
                Some(message) => *message = panic.to_string(),
                None => default_hook(panic),
            });
        }));
    });
    PANIC_MESSAGE.set(Some(String::new()));

    let failures = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("test-failures");
    let folder = failures.join(name.replace("::", "."));
    if folder.exists() {
        fs::remove_dir_all(&folder).unwrap();
    }
    fs::create_dir_all(folder.join("hosts")).unwrap();
    *RECORDING.lock().unwrap() = Some(Recording {
        transcript: File::create(folder.join(TRANSCRIPT_FILE)).unwrap(),
        folder: folder.clone(),
        last_sdtd_command: String::new(),
        has_reported: false,
    });
    folder
}

fn describe_failure(recording: &Recording, panic_message: &str) -> String {
    let mut report = String::new();
    let hosts = recording.folder.join("hosts");
    for path in list_files_recursively(&hosts) {
        let log = fs::read(&path).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let errors: Vec<&str> = log.lines().filter(|line| is_error(line)).collect();
        if !errors.is_empty() {
            let name = path.strip_prefix(&hosts).unwrap().display();
            let last = &errors[errors.len().saturating_sub(SHOWN_ERRORS)..];
            let _ = writeln!(
                report,
                "The last errors in {name}:\n  {}",
                last.join("\n  ")
            );
        }
    }

    // A failed assertion on a command already includes the command's output.
    if !panic_message.contains(&recording.last_sdtd_command) {
        let command = &recording.last_sdtd_command;
        let _ = writeln!(report, "\nThe last sdtd command:\n{command}");
    }
    let folder = recording.folder.display();
    format!(
        "{report}\nThe test {panic_message}\n\nAll commands and the hosts' logs are in {folder}"
    )
}

/// Recognizes the errors of log4j and logback, and systemd's report of a unit that died.
fn is_error(line: &str) -> bool {
    ["ERROR", "FATAL", "Failed with result"]
        .iter()
        .any(|word| line.contains(word))
}
