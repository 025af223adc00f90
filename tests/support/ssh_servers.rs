//! SSH servers that act as hosts, each with its own loopback address and mount namespace.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The folders that each host has to itself: the name in its temporary folder, and the mount point.
const PRIVATE_FOLDERS: [(&str, &str); 5] = [
    ("home", "/root"),
    ("ssh", "/etc/ssh"),
    ("opt", "/opt"),
    ("lib", "/var/lib"),
    ("run", "/run"),
];

/// The running servers. They are killed on drop.
pub struct Servers {
    folder: tempfile::TempDir,
    port: u16,
    children: Vec<Child>,
}

impl Servers {
    /// Starts `count` servers, or returns why this machine can't.
    pub fn start(count: usize) -> Result<Self, String> {
        sdtd_testkit::require_programs(&["sshd"]);
        let sshd = find_sshd().ok_or("there is no sshd")?;
        if !succeeds("unshare", &["--mount", "true"]) {
            return Err("this test needs root, to create mount namespaces".to_owned());
        }

        let folder = tempfile::tempdir().map_err(|e| e.to_string())?;
        let free = std::net::TcpListener::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
        let mut servers = Self {
            folder,
            port: free.local_addr().map_err(|e| e.to_string())?.port(),
            children: Vec::new(),
        };
        drop(free);

        servers.generate_key("key");
        let known: String = (1..=count).map(|n| servers.write_host_files(n)).collect();
        servers.write("known", &known);
        let (port, key, known) = (servers.port, servers.at("key"), servers.at("known"));
        let config = format!(
            "Host *\n User root\n Port {port}\n IdentityFile {}\n IdentitiesOnly yes\n UserKnownHostsFile {}\n \
             GlobalKnownHostsFile /dev/null\n StrictHostKeyChecking yes\n",
            key.display(),
            known.display()
        );
        servers.write("config", &config);

        for n in 1..=count {
            let child = servers.spawn_sshd(&sshd, n);
            servers.children.push(child);
        }
        for n in 1..=count {
            servers.wait_until_listening(n)?;
        }
        Ok(servers)
    }

    /// Returns where a path of host `n` is on this machine.
    pub fn on(&self, n: usize, path: &str) -> PathBuf {
        let own = |(name, at): &(&str, &str)| {
            let rest = path.strip_prefix(at)?;
            Some(self.at(&format!("{n}/{name}{rest}")))
        };
        PRIVATE_FOLDERS
            .iter()
            .find_map(own)
            .expect("the path is in a private folder")
    }

    /// Returns the path of an SSH client configuration for these servers.
    pub fn config(&self) -> PathBuf {
        self.at("config")
    }

    fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.at(name), text).unwrap();
    }

    fn generate_key(&self, name: &str) -> String {
        let file = self.at(name).display().to_string();
        assert!(succeeds(
            "ssh-keygen",
            &["-q", "-t", "ed25519", "-N", "", "-f", &file]
        ));
        let text = fs::read_to_string(format!("{file}.pub")).unwrap();
        text.trim().to_owned()
    }

    /// Writes the files of a host, and returns its line for `known_hosts`.
    fn write_host_files(&self, n: usize) -> String {
        for (name, _) in PRIVATE_FOLDERS {
            fs::create_dir_all(self.at(&format!("{n}/{name}"))).unwrap();
        }
        for folder in ["home/.ssh", "run/sshd"] {
            fs::create_dir_all(self.at(&format!("{n}/{folder}"))).unwrap();
        }
        for folder in ["home", "home/.ssh"] {
            let own = fs::Permissions::from_mode(0o700);
            fs::set_permissions(self.at(&format!("{n}/{folder}")), own).unwrap();
        }

        let host_key = self.generate_key(&format!("{n}/ssh/ssh_host_ed25519_key"));
        let client_key = fs::read_to_string(self.at("key.pub")).unwrap();
        let text = format!("# of host {n}\r\n{}", client_key.trim());
        self.write(&format!("{n}/home/.ssh/authorized_keys"), &text);
        // Output from a profile must not corrupt what the host sends.
        self.write(&format!("{n}/home/.bashrc"), "echo hello from a profile\n");

        let mut users = fs::read_to_string("/etc/passwd").unwrap();
        if !users.contains("\nsshd:") {
            users.push_str("sshd:x:474:65534::/run/sshd:/usr/sbin/nologin\n");
        }
        self.write(&format!("{n}/passwd"), &users);

        let (port, address) = (self.port, address(n));
        let config = format!(
            "Port {port}\nListenAddress {address}\nHostKey /etc/ssh/ssh_host_ed25519_key\nUsePAM no\nPidFile none\n\
             LogLevel VERBOSE\nStrictModes yes\n"
        );
        self.write(&format!("{n}/sshd_config"), &config);

        let fields: Vec<&str> = host_key.split(' ').collect();
        format!("[{address}]:{port} {} {}\n", fields[0], fields[1])
    }

    fn spawn_sshd(&self, sshd: &Path, n: usize) -> Child {
        let mut script = "mount --make-rprivate /".to_owned();
        let own = |name: &str| self.at(&format!("{n}/{name}")).display().to_string();
        for (name, path) in PRIVATE_FOLDERS {
            let _ = write!(script, " && mount --bind {} {path}", own(name));
        }
        let _ = write!(script, " && mount --bind {} /etc/passwd", own("passwd"));
        let _ = write!(
            script,
            " && exec {} -D -e -f {}",
            sshd.display(),
            own("sshd_config")
        );

        let log = fs::File::create(self.at(&format!("{n}/log"))).unwrap();
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", &script]);
        unshare.stdin(Stdio::null()).stderr(log).spawn().unwrap()
    }

    /// Waits until a server accepts connections; fails with its log.
    fn wait_until_listening(&self, n: usize) -> Result<(), String> {
        let deadline = Instant::now() + Duration::from_secs(20);
        while std::net::TcpStream::connect((address(n), self.port)).is_err() {
            if Instant::now() > deadline {
                return Err(fs::read_to_string(self.at(&format!("{n}/log"))).unwrap_or_default());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Returns the address of host `n`.
pub fn address(n: usize) -> String {
    format!("127.0.77.{n}")
}

fn succeeds(program: &str, arguments: &[&str]) -> bool {
    let output = Command::new(program).args(arguments).output();
    output.is_ok_and(|output| output.status.success())
}

/// Finds sshd, which is often not on a user's `PATH`.
fn find_sshd() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let more = ["/usr/sbin", "/usr/local/sbin", "/sbin"].map(PathBuf::from);
    let folders = std::env::split_paths(&path).chain(more);
    folders
        .map(|folder| folder.join("sshd"))
        .find(|file| file.is_file())
}
