//! Runs sdtd and other programs as an operator would, and asserts on what they print.

use std::ffi::OsStr;
use std::fmt;
use std::io::Read;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use sdtd_testkit::installation_advice;

use super::events::Events;
use super::harness::{is_switched_on, record_command};
use super::timeout;

/// The timeout of a command, in seconds. It is generous because the machine may be busy.
const TIMEOUT: u64 = 600;

/// A command that has ended, with what it printed.
#[derive(Debug, Clone)]
pub struct CommandOutput {
    /// The program and its arguments.
    pub command_line: String,
    /// The exit code; `None` if a signal ended it.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

impl fmt::Display for CommandOutput {
    /// Shows the command, its whole output, and how it ended.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "$ {}\n{}", self.command_line, self.combined())?;
        let seconds = self.took.as_secs_f32();
        match self.code {
            Some(code) => write!(f, "(exit code {code} after {seconds:.1} s)"),
            None => write!(f, "(killed after {seconds:.1} s)"),
        }
    }
}

impl CommandOutput {
    /// Returns the standard output, followed by the standard error.
    pub fn combined(&self) -> String {
        format!("{}{}", self.stdout, self.stderr).trim().to_owned()
    }

    /// Fails unless the exit code is 0.
    #[track_caller]
    pub fn assert_success(self) -> Self {
        self.assert_code(0)
    }

    /// Fails unless the command ended with this exit code.
    #[track_caller]
    pub fn assert_code(self, code: i32) -> Self {
        assert!(self.code == Some(code), "{self}\nexpected exit code {code}");
        self
    }

    /// Parses the events of a command that was run with `--json`.
    pub fn events(&self) -> Events {
        Events::read(&self.stdout)
    }

    /// Fails unless each of these texts is somewhere in the output.
    #[track_caller]
    pub fn assert_contains(self, texts: &[&str]) -> Self {
        let output = self.combined();
        for text in texts {
            assert!(output.contains(text), "{self}\nexpected `{text}` in that");
        }
        self
    }
}

/// A command that has been started. The process is killed on drop.
pub struct RunningCommand {
    child: Child,
    command_line: String,
    is_sdtd: bool,
    started: Instant,
    /// `None` once the command has ended and is in the transcript.
    output: Option<[OutputReader; 2]>,
}

/// Collects a stream in a thread, so that the command never blocks on a full pipe.
struct OutputReader {
    bytes: Arc<Mutex<Vec<u8>>>,
    thread: JoinHandle<()>,
}

impl OutputReader {
    fn start(mut stream: impl Read + Send + 'static) -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&bytes);
        let thread = std::thread::spawn(move || {
            let mut buffer = [0; 8192];
            while let Ok(length @ 1..) = stream.read(&mut buffer) {
                collected.lock().unwrap().extend(&buffer[..length]);
            }
        });
        Self { bytes, thread }
    }

    /// Returns the collected output. With `is_killed` it does not wait for EOF, because the
    /// children of a killed command may keep the pipe open.
    fn finish(self, is_killed: bool) -> String {
        if !is_killed {
            self.thread.join().unwrap();
        }
        String::from_utf8_lossy(&self.bytes.lock().unwrap()).into_owned()
    }
}

impl RunningCommand {
    /// Starts a command in a process group of its own, as a terminal would.
    pub fn start(command: &mut Command) -> Self {
        let program = Path::new(command.get_program()).file_name();
        let words = program.into_iter().chain(command.get_args());
        let words: Vec<_> = words.map(OsStr::to_string_lossy).collect();
        let command_line = words.join(" ");
        let is_sdtd = command.get_envs().any(|(name, _)| name == "SDTD_HOME");

        command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let mut child = command.spawn().unwrap_or_else(|error| {
            let advice = installation_advice(&[&command.get_program().to_string_lossy()]);
            panic!(
                "can't start `{command_line}`: {error}\n{}",
                advice.unwrap_or_default()
            )
        });
        let output = [
            OutputReader::start(child.stdout.take().unwrap()),
            OutputReader::start(child.stderr.take().unwrap()),
        ];
        Self {
            child,
            command_line,
            is_sdtd,
            started: Instant::now(),
            output: Some(output),
        }
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Waits until a condition holds; fails if the command ends first, or takes too long.
    #[track_caller]
    pub fn wait_until(&mut self, description: &str, mut condition: impl FnMut() -> bool) {
        while !condition() {
            timeout::check();
            if self.has_exited() || self.elapsed() > Duration::from_secs(TIMEOUT) {
                panic!("{}\nthis never happened: {description}", self.finish());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub fn has_exited(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(Some(_)))
    }

    /// Returns what the command has written to its standard output so far.
    pub fn stdout_so_far(&self) -> String {
        let [stdout, _] = self.output.as_ref().expect("the command is running");
        String::from_utf8_lossy(&stdout.bytes.lock().unwrap()).into_owned()
    }

    /// Takes the command's stdin, which must be piped.
    pub fn take_stdin(&mut self) -> ChildStdin {
        self.child.stdin.take().expect("stdin is a pipe")
    }

    /// Sends SIGINT to the whole process group, as Ctrl-C does on a terminal.
    pub fn interrupt(&self) {
        kill_process_group(Pid::from_child(&self.child), Signal::INT).unwrap();
    }

    /// Sends SIGKILL to the program alone. Its ssh clients live on, as they would for a user.
    pub fn kill(mut self) {
        self.finish();
    }

    /// Waits for the command to exit; fails once it has run for more than `seconds`.
    #[track_caller]
    pub fn wait(mut self, seconds: u64) -> CommandOutput {
        while !self.has_exited() {
            timeout::check();
            if self.elapsed() > Duration::from_secs(seconds) {
                panic!("{}\nit did not end within {seconds} s", self.finish());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        self.finish()
    }

    /// Kills the command if it still runs, and adds it to the transcript.
    fn finish(&mut self) -> CommandOutput {
        let is_killed = !self.has_exited();
        if is_killed {
            let _ = self.child.kill();
        }
        let status = self.child.wait().unwrap();
        let took = self.elapsed();

        let readers = self.output.take().expect("a command ends once");
        let [stdout, stderr] = readers.map(|reader| reader.finish(is_killed));
        let output = CommandOutput {
            command_line: self.command_line.clone(),
            code: status.code(),
            stdout,
            stderr,
            took,
        };
        record_command(&output.to_string(), self.is_sdtd);
        output
    }
}

impl Drop for RunningCommand {
    /// Kills the command, so that a failed test leaves no process running during the next test.
    fn drop(&mut self) {
        if self.output.is_some() {
            self.finish();
        }
    }
}

/// Runs a command to completion; fails if it takes more than `seconds`.
#[track_caller]
pub fn run_with_timeout(command: &mut Command, seconds: u64) -> CommandOutput {
    RunningCommand::start(command).wait(seconds)
}

/// Returns the path of the binary under test: `$SDTD_BINARY`, or else this build's `sdtd`.
pub fn sdtd_path() -> String {
    std::env::var("SDTD_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_sdtd").to_owned())
}

/// Returns an sdtd command that will run in `folder`, and keep its state in `home`.
pub fn sdtd_in(folder: &Path, home: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(sdtd_path());
    command
        .args(arguments)
        .current_dir(folder)
        .env("SDTD_HOME", home)
        .env_remove("SDTD_INVENTORY")
        .stdin(Stdio::null());
    command
}

/// An operator's machine: a temporary home in which sdtd runs.
pub struct Cli {
    home: tempfile::TempDir,
    /// Whether commands run through `lab/lab laptop`.
    is_laptop: bool,
}

impl Cli {
    /// Creates an empty home. All homes share the package cache, and nothing else.
    pub fn new() -> Self {
        let mut home = tempfile::tempdir().unwrap();
        // Keep the home too: inspecting a secured cluster needs the secrets stored there.
        home.disable_cleanup(is_switched_on("SDTD_LAB_KEEP"));
        let cache = shared_cache();
        std::fs::create_dir_all(&cache).unwrap();
        std::os::unix::fs::symlink(&cache, home.path().join("cache")).unwrap();
        Self {
            home,
            is_laptop: false,
        }
    }

    /// Creates an empty home whose commands find the lab's hosts by mDNS, as `pi1.local`.
    pub fn on_laptop() -> Self {
        Self {
            is_laptop: true,
            ..Self::new()
        }
    }

    /// Returns a command for a program that runs in the home, with sdtd's state there.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        if self.is_laptop {
            command = Command::new(super::golden::project_path("lab/lab"));
            command.args(["laptop", program]);
        }
        command
            .current_dir(self.home.path())
            .env("SDTD_HOME", self.home.path())
            .env_remove("SDTD_INVENTORY");
        command
    }

    /// Returns the path of a file in the home.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Writes a file in the home, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Writes `inventory.yaml`, and returns its path.
    pub fn write_inventory(&self, text: &str) -> PathBuf {
        self.write("inventory.yaml", text)
    }

    /// Returns an sdtd command that has not been started.
    pub fn sdtd(&self, arguments: &[&str]) -> Command {
        let mut command = self.command(&sdtd_path());
        command.args(arguments).stdin(Stdio::null());
        command
    }

    /// Runs sdtd to completion.
    #[track_caller]
    pub fn run(&self, arguments: &[&str]) -> CommandOutput {
        run_with_timeout(&mut self.sdtd(arguments), TIMEOUT)
    }

    /// Returns a shell script that has sdtd on its `PATH`, and has not been started.
    pub fn shell(&self, script: &str) -> Command {
        let program = sdtd_path();
        let bin = Path::new(&program).parent().unwrap();
        let path = std::env::var("PATH").unwrap();
        let mut shell = self.command("sh");
        shell
            .args(["-e", "-c", script])
            .env("PATH", format!("{}:{path}", bin.display()));
        shell
    }

    /// Runs `deploy --yes --json`.
    #[track_caller]
    pub fn deploy(&self, inventory: &Path) -> CommandOutput {
        self.run(&["deploy", path_str(inventory), "--yes", "--json"])
    }

    /// Fails unless the plan for this inventory is empty.
    #[track_caller]
    pub fn assert_up_to_date(&self, inventory: &Path) {
        self.run(&["plan", "--check", path_str(inventory)])
            .assert_success();
    }
}

/// Returns a path as a command-line argument.
pub fn path_str(path: &Path) -> &str {
    path.to_str().expect("paths of tests are UTF-8")
}

/// Returns the user's own package cache, so that packages are built once for all tests and runs.
fn shared_cache() -> PathBuf {
    let base = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let base = base.or_else(|| Some(std::env::home_dir()?.join(".cache")));
    base.unwrap_or_else(std::env::temp_dir).join("sdtd")
}

/// Links all system programs except Maven, Go, pip and a JDK's into `bin`, and returns it as a
/// `PATH`. Existing entries of `bin` are kept.
pub fn path_without_build_tools(bin: &Path) -> String {
    std::fs::create_dir_all(bin).unwrap();
    for folder in ["/usr/sbin", "/usr/bin", "/sbin", "/bin"] {
        for tool in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let name = tool.file_name();
            let left_out = ["mvn", "go", "pip3", "java", "javac", "jlink"];
            if !left_out.iter().any(|other| name == *other) {
                // An earlier folder or call may have made the link.
                let _ = std::os::unix::fs::symlink(tool.path(), bin.join(name));
            }
        }
    }
    path_str(bin).to_owned()
}
