//! The subjects of preflight checks.

use std::fmt;

use serde::{Serialize, Serializer};

/// What a preflight check examines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckKind {
    /// Nothing that sdtd did not create is in the cluster's way.
    Ownership,
    /// The operating system and the architecture.
    System,
    /// Whether sudo needs a password.
    Sudo,
    /// Whether systemd runs.
    Supervisor,
    /// The host's own name.
    HostName,
    /// Whether the addresses of the hosts are private.
    PrivateAddresses,
    /// Whether the address behind the host's name is known.
    NameResolution,
    /// The value of `vm.swappiness`.
    Swappiness,
    /// Whether a Wi-Fi interface in use saves power.
    Wifi,
    /// Whether systemd's journal survives a reboot.
    Journal,
    /// Free disk space.
    Disk,
    /// Whether the planned ports are free.
    Ports,
    /// Whether the instances fit into the host's memory.
    Memory,
    /// Whether the jobs fit into their engine's capacity.
    Jobs,
    /// Whether sdtd's blocks in shared files have both of their marks.
    MarkedLines,
    /// The clock skew.
    Clock,
    /// Whether the host shares its identity with another host.
    Identity,
    /// Access from outside the network.
    OutsideAccess,
    /// Whether the floating address is free, and in the hosts' network.
    FloatingAddress,
    /// The expiry of certificates.
    Certificate,
    /// Whether other hosts can connect to the planned ports.
    Connections,
    /// Whether the firewall admits the operator's machine.
    Firewall,
    /// Whether the distribution has the required packages.
    Packages,
    /// Whether the services' wheels are locked for the host's Python.
    Python,
    /// Whether the native code in packages can run on the host.
    NativeCode,
    /// Whether the operator's machine has the tools that fetch the host's packages.
    Tools,
    /// Power, heat and disk errors.
    Board,
}

impl CheckKind {
    /// Returns the name under which `sdtd check` shows the check, also in JSON.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Ownership => "ownership",
            Self::System => "system",
            Self::Sudo => "sudo",
            Self::Supervisor => "supervisor",
            Self::HostName => "host name",
            Self::PrivateAddresses => "addresses",
            Self::NameResolution => "names",
            Self::Swappiness => "swappiness",
            Self::Wifi => "wi-fi",
            Self::Journal => "journal",
            Self::Disk => "disk",
            Self::Ports => "ports",
            Self::Memory => "memory",
            Self::Jobs => "jobs",
            Self::MarkedLines => "marked lines",
            Self::Clock => "clock",
            Self::Identity => "identity",
            Self::OutsideAccess => "outside",
            Self::FloatingAddress => "floating",
            Self::Certificate => "certificate",
            Self::Connections => "connections",
            Self::Firewall => "firewall",
            Self::Packages => "packages",
            Self::Python => "python",
            Self::NativeCode => "native code",
            Self::Tools => "tools",
            Self::Board => "board",
        }
    }
}

impl fmt::Display for CheckKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Serialize for CheckKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
