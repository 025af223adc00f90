//! The catalog's hooks, run in each shell that a host may have, with fakes of the tools they call.

mod cassandra_ring;
mod hbase_regions;
mod hdfs_decommission;
mod hdfs_format;
mod hdfs_journals;
mod hdfs_replication;
mod kafka_migration;
mod kafka_security;
mod names;
mod short_hooks;
mod webhdfs;

use std::path::PathBuf;

use sdtd_testkit::{ScriptOutput, ShellTest};

use crate::support::golden::project_path;

/// One of the shells that a host may have.
pub type Shell = [&'static str];

/// A temporary folder and environment variables in which a hook runs.
pub struct HookHost {
    test: ShellTest,
    env: Vec<(String, String)>,
}

impl HookHost {
    /// Creates an environment with only `SDTD_CONFIG` set.
    pub fn new(shell: &Shell) -> Self {
        let test = ShellTest::new(shell);
        let env = vec![("SDTD_CONFIG".to_owned(), test.path_text("config"))];
        Self { test, env }
    }

    pub fn with_env(mut self, name: &str, value: &str) -> Self {
        self.env.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns the absolute path of a file in the temporary folder.
    pub fn path(&self, path: &str) -> PathBuf {
        self.test.path(path)
    }

    pub fn write(&self, path: &str, text: &str) {
        self.test.write(path, text);
    }

    /// Returns the text of a file, or an empty string if it does not exist.
    pub fn read(&self, path: &str) -> String {
        self.test.read(path)
    }

    /// Installs a script that replaces one of the host's programs.
    pub fn write_program(&self, name: &str, text: &str) {
        self.test.write_program(name, text);
    }

    /// Runs a hook; returns its exit code and its last line of output.
    pub fn run(&self, hook: &str) -> (Option<i32>, String) {
        let output = self.output(hook);
        let last_line = output.stdout.lines().last().unwrap_or_default().to_owned();
        (output.code, last_line)
    }

    /// Runs a hook; returns its exit code and all its output.
    pub fn output(&self, hook: &str) -> ScriptOutput {
        let path = project_path("templates").join(hook);
        // When a hook calls `sh`, it must get the shell under test.
        let shell = self.test.shell_name();
        self.test
            .write_program("sh", &format!("exec {shell} \"$@\""));
        let run = format!("exec {shell} '{}'", path.display());
        let mut command = self.test.command(&run);
        command.envs(self.env.iter().cloned());
        ScriptOutput::of(command.spawn().unwrap())
    }
}
