//! The syntax of values that both the inventory and the hosts supply. With one rule for both, a
//! host can't report what an inventory could not say, and what sdtd records can be read back.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The maximum length of a file name in bytes (`NAME_MAX` in limits.h).
const MAX_WORD_BYTES: usize = 255;
/// The maximum length of a topic's name, as in Apache's `Topic.validate`.
const MAX_TOPIC_NAME_BYTES: usize = 249;

/// Whether a text has no control character other than tabs.
#[must_use]
pub fn is_single_line(text: &str) -> bool {
    !text.contains(|c: char| c.is_control() && c != '\t')
}

/// Whether a text can be a version, or the name of a unit or a package: letters, digits and
/// `._+~:-`, beginning with a letter or a digit. A word is neither an option nor a path.
#[must_use]
pub fn is_word(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._+~:-".contains(c);
    text.len() <= MAX_WORD_BYTES
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(is_allowed)
}

/// Whether a text is a topic's name: 1 to 249 letters, digits and `._-`, but not `.` or `..`.
#[must_use]
pub fn is_topic_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    text.len() <= MAX_TOPIC_NAME_BYTES
        && !matches!(text, "" | "." | "..")
        && text.chars().all(is_allowed)
}

/// The name of an account on a host: letters, digits and `._-@+\`, without a leading `-`.
///
/// A `$` may only end it, as for a machine account: `%r` in a `ProxyCommand` passes the name to a shell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct AccountName(String);

/// The error for a text that is not an [`AccountName`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a login name")]
pub struct InvalidAccountName(String);

impl TryFrom<String> for AccountName {
    type Error = InvalidAccountName;

    fn try_from(text: String) -> Result<Self, InvalidAccountName> {
        let is_allowed = |c: char| c.is_alphanumeric() || "._-@+\\".contains(c);
        let is_valid = (1..=MAX_WORD_BYTES).contains(&text.len())
            && !text.starts_with('-')
            && text
                .strip_suffix('$')
                .unwrap_or(&text)
                .chars()
                .all(is_allowed);
        if is_valid {
            Ok(Self(text))
        } else {
            Err(InvalidAccountName(text))
        }
    }
}

impl FromStr for AccountName {
    type Err = InvalidAccountName;

    fn from_str(text: &str) -> Result<Self, InvalidAccountName> {
        text.to_owned().try_into()
    }
}

impl fmt::Display for AccountName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Why a text is not an address, and what to write instead.
#[derive(Debug)]
pub struct InvalidAddress {
    /// The rule that the text breaks.
    pub cause: &'static str,
    /// What to write instead.
    pub help: &'static str,
}

/// Checks that a text is a host name or the IPv4 address of a single host, without a user or a
/// port.
///
/// # Errors
/// The first rule that the text breaks.
pub fn check_address(text: &str) -> Result<(), InvalidAddress> {
    const ADDRESS_HELP: &str =
        "write a host name such as `pi1.local`, or an IPv4 address such as `192.168.1.11`";
    let bad = |cause, help| Err(InvalidAddress { cause, help });

    if text.is_empty() {
        return bad("it is empty", ADDRESS_HELP);
    }
    if text.contains('@') {
        return bad(
            "it contains a user name",
            "write the user under `ssh: { user: … }`, and only the host here",
        );
    }
    if text.trim_matches(['[', ']']).parse::<Ipv6Addr>().is_ok() {
        return bad(
            "IPv6 addresses are not supported",
            "write a host name instead",
        );
    }
    if let Some((_, port)) = text.rsplit_once(':') {
        if port.parse::<u16>().is_ok() {
            return bad(
                "it contains a port",
                "write the port under `ssh: { port: … }`, and only the host here",
            );
        }
        return bad("it contains a colon", ADDRESS_HELP);
    }

    if text.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return match text.parse::<Ipv4Addr>() {
            Ok(ip) if ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast() => bad(
                "it can't be the address of a single host",
                "write the address by which other hosts reach this one",
            ),
            Ok(_) => Ok(()),
            Err(_) => bad(
                "an IPv4 address has four numbers from 0 to 255",
                ADDRESS_HELP,
            ),
        };
    }

    let name = text.strip_suffix('.').unwrap_or(text);
    if name.len() > 253 || !name.split('.').all(is_dns_label) {
        return bad(
            "a host name has only letters, digits, dashes and dots",
            ADDRESS_HELP,
        );
    }
    Ok(())
}

fn is_dns_label(label: &str) -> bool {
    (1..=63).contains(&label.len())
        && !label.starts_with('-')
        && !label.ends_with('-')
        && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_names_or_ipv4() {
        for good in [
            "pi1",
            "pi1.local",
            "PI1.example.org.",
            "192.168.1.11",
            "127.0.0.2",
            "3com.example",
        ] {
            assert!(check_address(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "pi@pi1",
            "pi1:22",
            "fe80::1",
            "[fe80::1]",
            "192.168.1",
            "192.168.1.300",
            "0.0.0.0",
            "-oProxyCommand=x",
            "pi 1",
            "pi_1",
            "a..b",
            "224.0.0.1",
            "pi1;reboot",
            "http://pi1",
        ] {
            assert!(check_address(bad).is_err(), "{bad}");
        }
    }
}
