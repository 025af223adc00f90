//! Searches for secrets wherever none may be: in arguments, output, logs, records, plans, support
//! files and bundles.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::support::cli::{path_str, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::{HOSTS, Lab, ssh_config};

use super::cluster::{SECRETS_FILE, SecuredCluster};

/// Collects the arguments of all processes of this machine, which include those of the lab's hosts.
pub struct ProcessWatch {
    stop: Sender<()>,
    thread: JoinHandle<BTreeSet<Vec<u8>>>,
}

impl ProcessWatch {
    /// Starts to poll `/proc` ten times a second.
    pub fn start() -> Self {
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            let mut seen = BTreeSet::new();
            while stopped.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout)
            {
                for process in std::fs::read_dir("/proc").unwrap().flatten() {
                    seen.extend(std::fs::read(process.path().join("cmdline")));
                }
            }
            seen
        });
        Self { stop, thread }
    }

    /// Stops polling, and returns the command line of each process seen.
    fn finish(self) -> Vec<u8> {
        drop(self.stop);
        let command_lines: Vec<_> = self.thread.join().unwrap().into_iter().collect();
        command_lines.join(&b'\n')
    }
}

/// Returns the passwords, and for each private key a PEM line that is unique to that key.
fn list_secrets(cluster: &SecuredCluster, lab: &Lab) -> Vec<String> {
    let mut secrets = cluster.secrets().values_to_mask();
    for host in HOSTS {
        let keys = lab.on(host, "find /etc -name '*.key.pem' -exec cat {} +");
        let starts = keys.match_indices("-----BEGIN PRIVATE");
        secrets.extend(starts.map(|(start, _)| keys[start..].to_owned()));
    }
    for secret in &mut secrets {
        *secret = secret.lines().nth(2).unwrap_or(secret).to_owned();
    }
    secrets
}

/// Checks that the secrets are only in the files that are meant for them, and that only their
/// owners can read those.
pub fn assert_no_leaks(cluster: &SecuredCluster, lab: &Lab, processes: ProcessWatch) {
    let cli = &cluster.cli;
    cluster.edit(
        "inventory.yaml",
        "security: on",
        "security: on\ncertificate_life: 100d",
    );
    cluster.run("plan --verbose --out saved.plan");
    cluster.run("plan --json");
    cluster.edit("inventory.yaml", "\ncertificate_life: 100d", "");
    cluster.run("logs");
    cluster.run("support --out support.tar.gz");

    cli.write("printed.txt", &cluster.printed.borrow());
    std::fs::write(cli.path("processes.txt"), processes.finish()).unwrap();
    let secrets = list_secrets(cluster, lab);
    let patterns = cli.write("client-patterns", &secrets.join("\n"));

    let script = "gunzip support.tar.gz; grep -rlaF -f client-patterns --exclude='client-*' .";
    let found = run_with_timeout(&mut cli.shell(script), 120).stdout;
    assert_eq!(found, format!("./{SECRETS_FILE}\n"));

    for host in HOSTS {
        let script = "cat >/run/patterns; journalctl --no-pager >/tmp/journal.txt
            grep -rlaF -f /run/patterns /etc /home /root /tmp /var/log /var/lib/sdtd | xargs -r stat -c '%a %n'
            for java in $(pgrep -f 'kafka.Kafk[a]|QuorumPeerMai[n]'); do grep '^Max core' /proc/$java/limits; done";

        let mut ssh = Command::new("ssh");
        ssh.args(["-F", path_str(&ssh_config()), host, "sudo sh -c"]);
        ssh.arg(sdtd_model::format::shell::quote(script));
        ssh.stdin(std::fs::File::open(&patterns).unwrap());
        for line in run_with_timeout(&mut ssh, 120)
            .assert_success()
            .stdout
            .lines()
        {
            let is_allowed = match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["Max", "core", "file", "size", soft, hard, _] => (soft, hard) == ("0", "0"),
                [mode, path] => {
                    mode == "600"
                        && (path.starts_with("/etc/")
                            || path.ends_with("/secrets.json")
                            || path.ends_with("/previous"))
                }
                _ => false,
            };
            assert!(is_allowed, "{host}: {line}");
        }
    }
    report_progress(&format!("security: {} secrets searched for", secrets.len()));
}
