//! Names of clusters, hosts, services, roles and instances, and CPU architectures.
//!
//! A name is validated when it is created, including when it is read from a record. It has only
//! letters, digits and dashes, so it is safe in paths and in unit names.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The error for a text that is not a valid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a name: use 1 to 63 lower-case letters, digits and inner dashes, beginning with a letter"
)]
pub struct InvalidName(pub String);

fn validate_name(text: &str) -> Result<(), InvalidName> {
    let is_name_char = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_valid = text.len() <= 63
        && text.starts_with(|c: char| c.is_ascii_lowercase())
        && !text.ends_with('-')
        && text.chars().all(is_name_char);
    if is_valid {
        Ok(())
    } else {
        Err(InvalidName(text.to_owned()))
    }
}

macro_rules! name_type {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
        #[serde(try_from = "String")]
        pub struct $name(String);

        impl $name {
            /// Returns the name as text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidName;
            fn from_str(text: &str) -> Result<Self, InvalidName> {
                validate_name(text).map(|()| Self(text.to_owned()))
            }
        }

        impl TryFrom<String> for $name {
            type Error = InvalidName;
            fn try_from(text: String) -> Result<Self, InvalidName> {
                validate_name(&text).map(|()| Self(text))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        // Lets maps be searched by `&str`.
        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }
    };
}

name_type! {
    /// The name of a cluster in the inventory.
    ClusterName
}
name_type! {
    /// The name of a job in the inventory.
    JobName
}
name_type! {
    /// The name of a connector in the inventory.
    ConnectorName
}
name_type! {
    /// The name with which a program logs in to a service.
    LoginName
}
name_type! {
    /// The name of a host in the inventory; its address may differ.
    HostName
}
name_type! {
    /// The name of a service in the catalog.
    ServiceName
}
name_type! {
    /// The name of a service's role, such as `server`, `broker` or `worker`.
    RoleName
}

/// The identity of an instance.
///
/// It is written `service.role@host`, or `service.role.2@host` for the second of a role on a host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InstanceId {
    /// The service that the instance belongs to.
    pub service: ServiceName,
    /// The instance's role.
    pub role: RoleName,
    /// The host that the instance runs on.
    pub host: HostName,
    /// The instance's number among those of the same role on its host, from 1.
    pub copy: u16,
}

impl InstanceId {
    /// Returns the systemd unit name without the cluster's prefix and `.service`, such as
    /// `db-node-2`.
    #[must_use]
    pub fn unit_name(&self) -> String {
        format!("{}-{}{}", self.service, self.role, self.name_suffix())
    }

    /// Returns the suffix of the instance's names: empty for the first on its host, then `-2`.
    #[must_use]
    pub fn name_suffix(&self) -> String {
        name_suffix_for(self.copy)
    }
}

/// Returns the suffix of the nth instance of a role on its host: empty for the first, then `-2`.
#[must_use]
pub fn name_suffix_for(copy: u16) -> String {
    match copy {
        0 | 1 => String::new(),
        n => format!("-{n}"),
    }
}

/// Whether a text is empty, or a dash and a number, as the suffixes of instance names are.
#[must_use]
pub fn is_name_suffix(text: &str) -> bool {
    let number = text.strip_prefix('-');
    text.is_empty() || number.is_some_and(|number| number.parse::<u16>().is_ok())
}

impl fmt::Display for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            service,
            role,
            host,
            copy,
        } = self;

        // Avoid `write!` for speed: with 200 hosts, each of 200 records lists all instances.
        f.write_str(service.as_str())?;
        f.write_str(".")?;
        f.write_str(role.as_str())?;
        if *copy > 1 {
            write!(f, ".{copy}")?;
        }
        f.write_str("@")?;
        f.write_str(host.as_str())
    }
}

impl FromStr for InstanceId {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let invalid = || InvalidName(text.to_owned());
        let (what, host) = text.split_once('@').ok_or_else(invalid)?;
        let (service, role) = what.split_once('.').ok_or_else(invalid)?;

        let (role, copy) = match role.split_once('.') {
            None => (role, 1),
            // The first instance is written without its number, so that each has one spelling.
            Some((role, copy)) => match copy.parse::<u16>() {
                Ok(copy @ 2..) => (role, copy),
                _ => return Err(invalid()),
            },
        };

        Ok(Self {
            service: service.parse()?,
            role: role.parse()?,
            host: host.parse()?,
            copy,
        })
    }
}

impl Serialize for InstanceId {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for InstanceId {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let text = String::deserialize(d)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// The CPU architecture that a host's programs are built for: 64-bit x86, 64-bit ARM or 32-bit ARM.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum CpuArchitecture {
    /// 64-bit PCs and servers.
    X86_64,
    /// 64-bit ARM.
    Aarch64,
    /// 32-bit ARM with a hardware FPU (a Raspberry Pi 2 and later).
    Armhf,
}

impl CpuArchitecture {
    /// All supported architectures.
    pub const ALL: [Self; 3] = [Self::X86_64, Self::Aarch64, Self::Armhf];

    /// Parses a name that `uname -m` prints; `None` for an unsupported architecture.
    #[must_use]
    pub fn from_uname(machine: &str) -> Option<Self> {
        match machine {
            "x86_64" | "amd64" => Some(Self::X86_64),
            "aarch64" | "arm64" => Some(Self::Aarch64),
            "armv7l" | "armv8l" => Some(Self::Armhf),
            _ => None,
        }
    }

    /// Parses Debian's name of an architecture; `None` for an unsupported one.
    #[must_use]
    pub fn from_debian(name: &str) -> Option<Self> {
        match name {
            "amd64" => Some(Self::X86_64),
            "arm64" => Some(Self::Aarch64),
            "armhf" => Some(Self::Armhf),
            _ => None,
        }
    }

    /// Parses an architecture's name, as either `uname -m` or Debian writes it.
    ///
    /// # Errors
    /// A text that lists the supported architectures.
    pub fn parse_any(name: &str) -> Result<Self, String> {
        let known = Self::from_uname(name).or_else(|| Self::from_debian(name));
        known.ok_or_else(|| format!("not one of {}", Self::ALL.map(|a| a.to_string()).join(", ")))
    }

    /// Returns Debian's name of the architecture.
    #[must_use]
    pub fn debian_name(self) -> &'static str {
        match self {
            Self::X86_64 => "amd64",
            Self::Aarch64 => "arm64",
            Self::Armhf => "armhf",
        }
    }

    /// Returns the name that Java's builds use for the architecture.
    #[must_use]
    pub fn java_name(self) -> &'static str {
        match self {
            Self::X86_64 => "x64",
            Self::Aarch64 => "aarch64",
            Self::Armhf => "arm",
        }
    }

    /// Returns the architecture of the machine that runs sdtd; `None` if it is not supported.
    #[must_use]
    pub fn current() -> Option<Self> {
        match std::env::consts::ARCH {
            "x86_64" => Some(Self::X86_64),
            "aarch64" => Some(Self::Aarch64),
            "arm" => Some(Self::Armhf),
            _ => None,
        }
    }
}

impl fmt::Display for CpuArchitecture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::X86_64 => "x86_64",
            Self::Aarch64 => "aarch64",
            Self::Armhf => "armhf",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated_when_parsed() {
        for good in ["pi1", "a", "shelf-a-2"] {
            assert!(good.parse::<HostName>().is_ok(), "{good}");
        }
        for bad in ["", "1pi", "Pi", "pi_1", "pi-", "pi 1", &"x".repeat(64)] {
            assert!(bad.parse::<HostName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn architecture_serializes_as_its_name() {
        let json = serde_json::to_string(&CpuArchitecture::X86_64).unwrap();
        assert_eq!(json, "\"x86_64\"");
    }

    #[test]
    fn instance_id_round_trips() {
        let id: InstanceId = "db.node@pi1".parse().expect("a good id");
        assert_eq!(id.to_string(), "db.node@pi1");
        assert_eq!(id.unit_name(), "db-node");
        assert!("db@pi1".parse::<InstanceId>().is_err());
        let second: InstanceId = "db.node.2@pi1".parse().expect("a good id");
        assert_eq!(
            (second.copy, second.to_string()),
            (2, "db.node.2@pi1".to_owned())
        );
        assert_eq!(second.unit_name(), "db-node-2");
        for bad in ["db.node.1@pi1", "db.node.x@pi1", "db.node.2.3@pi1"] {
            assert!(bad.parse::<InstanceId>().is_err(), "{bad}");
        }
    }
}
