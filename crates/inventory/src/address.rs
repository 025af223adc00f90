//! Checks host addresses, and assigns loopback addresses to local hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Why a text is not a valid host name or IPv4 address, and a help text that says what to write instead.
pub(super) struct InvalidAddress {
    pub(super) cause: &'static str,
    pub(super) help: &'static str,
}

/// Checks that a text is a host name or the IPv4 address of a single host, without a user or a port.
pub(super) fn check_address(text: &str) -> Result<(), InvalidAddress> {
    let bad = |cause, help| Err(InvalidAddress { cause, help });
    const EXAMPLE: &str =
        "write a host name such as `pi1.local`, or an IPv4 address such as `192.168.1.11`";
    if text.is_empty() {
        return bad("it is empty", EXAMPLE);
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
        let port = port.parse::<u16>().is_ok();
        let help = if port {
            "write the port under `ssh: { port: … }`, and only the host here"
        } else {
            EXAMPLE
        };
        return bad(
            if port {
                "it contains a port"
            } else {
                "it contains a colon"
            },
            help,
        );
    }
    if text.chars().all(|c| c.is_ascii_digit() || c == '.') {
        return match text.parse::<Ipv4Addr>() {
            Ok(ip) if ip.is_unspecified() || ip.is_multicast() || ip.is_broadcast() => bad(
                "it can't be the address of a single host",
                "write the address by which other hosts reach this one",
            ),
            Ok(_) => Ok(()),
            Err(_) => bad("an IPv4 address has four numbers from 0 to 255", EXAMPLE),
        };
    }
    let label = |label: &str| {
        let inner = |c: char| c.is_ascii_alphanumeric() || c == '-';
        let edges = !label.starts_with('-') && !label.ends_with('-');
        (1..=63).contains(&label.len()) && edges && label.chars().all(inner)
    };
    let name = text.strip_suffix('.').unwrap_or(text);
    if name.len() > 253 || !name.split('.').all(label) {
        return bad(
            "a host name has only letters, digits, dashes and dots",
            EXAMPLE,
        );
    }
    Ok(())
}

/// Whether a text is `localhost` or a loopback address.
pub(super) fn is_loopback(text: &str) -> bool {
    text == "localhost" || text.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns the loopback address of the nth local host: 127.0.0.2 for the first.
pub(super) fn nth_loopback(nth: u32) -> String {
    Ipv4Addr::from(u32::from(Ipv4Addr::LOCALHOST).saturating_add(nth)).to_string()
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
