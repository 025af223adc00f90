//! The operating system of the operator's machine: how programs are installed there, and what it
//! can't do. It says nothing about hosts.

use std::path::Path;

/// The operating system of the operator's machine, as far as sdtd's advice depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperatorSystem {
    /// Linux with apt: Debian, Ubuntu, and WSL by default.
    Debian,
    /// Linux with dnf.
    Fedora,
    /// Linux with pacman.
    Arch,
    /// Linux with another package manager.
    OtherLinux,
    /// macOS.
    MacOs {
        /// Whether Homebrew is installed.
        has_homebrew: bool,
    },
    /// Any other system, such as a BSD.
    Other,
}

/// A program that sdtd runs on the operator's machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperatorProgram {
    /// OpenSSH's client.
    Ssh,
    /// Maven.
    Maven,
    /// Go.
    Go,
    /// Python with pip.
    Pip,
}

impl OperatorSystem {
    /// Identifies the system on which sdtd runs. `exists` tells whether it has a file.
    #[must_use]
    pub fn current(exists: impl Fn(&Path) -> bool) -> Self {
        Self::identify(std::env::consts::OS, exists)
    }

    /// Identifies a system by Rust's name for it, and by the package manager that it has.
    fn identify(os: &str, exists: impl Fn(&Path) -> bool) -> Self {
        let has = |program: &str| exists(Path::new(program));
        match os {
            "linux" if has("/usr/bin/apt-get") => Self::Debian,
            "linux" if has("/usr/bin/dnf") => Self::Fedora,
            "linux" if has("/usr/bin/pacman") => Self::Arch,
            "linux" => Self::OtherLinux,
            "macos" => Self::MacOs {
                has_homebrew: has("/opt/homebrew/bin/brew") || has("/usr/local/bin/brew"),
            },
            _ => Self::Other,
        }
    }

    /// Whether this is a Linux. Only then can it be a host, or give its own programs to hosts.
    #[must_use]
    pub fn is_linux(self) -> bool {
        !matches!(self, Self::MacOs { .. } | Self::Other)
    }

    /// Returns how to get a program, as the end of a sentence: "run `brew install maven`".
    #[must_use]
    pub fn install_advice(self, program: OperatorProgram) -> String {
        let [apt, dnf, pacman, brew] = match program {
            OperatorProgram::Ssh => ["openssh-client", "openssh-clients", "openssh", "openssh"],
            OperatorProgram::Maven => ["maven"; 4],
            OperatorProgram::Go => ["golang-go", "golang", "go", "go"],
            OperatorProgram::Pip => ["python3-pip", "python3-pip", "python-pip", "python"],
        };
        match self {
            Self::Debian => format!("run `sudo apt-get install {apt}`"),
            Self::Fedora => format!("run `sudo dnf install {dnf}`"),
            Self::Arch => format!("run `sudo pacman -S {pacman}`"),
            Self::MacOs { .. } if program == OperatorProgram::Ssh => {
                "add /usr/bin, where macOS has it, to your PATH".to_owned()
            }
            Self::MacOs { has_homebrew: true } => format!("run `brew install {brew}`"),
            Self::MacOs {
                has_homebrew: false,
            } => {
                format!("install Homebrew from https://brew.sh and run `brew install {brew}`")
            }
            Self::OtherLinux | Self::Other => {
                format!("install your system's package for it, which Debian calls `{apt}`")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_system_is_told_its_own_command() {
        for (os, file, advice) in [
            (
                "linux",
                "/usr/bin/apt-get",
                "run `sudo apt-get install golang-go`",
            ),
            ("linux", "/usr/bin/dnf", "run `sudo dnf install golang`"),
            ("linux", "/usr/bin/pacman", "run `sudo pacman -S go`"),
            ("linux", "/usr/bin/zypper", "install your system's package"),
            ("macos", "/opt/homebrew/bin/brew", "run `brew install go`"),
            ("macos", "/usr/bin/apt-get", "install Homebrew"),
        ] {
            let system = OperatorSystem::identify(os, |path| path == Path::new(file));

            let given = system.install_advice(OperatorProgram::Go);
            assert!(given.starts_with(advice), "{given}");
            assert_eq!(system.is_linux(), os == "linux");
        }
    }
}
