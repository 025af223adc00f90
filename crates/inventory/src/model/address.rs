//! Checks host addresses, and assigns loopback addresses to local hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use sdtd_model::OutsideAddress;

/// Why a text is not an address, and what to write instead.
pub(crate) struct InvalidAddress {
    pub(crate) cause: &'static str,
    pub(crate) help: &'static str,
}

/// Checks that a text is a host name or the IPv4 address of a single host, without a user or a
/// port.
pub(crate) fn check_address(text: &str) -> Result<(), InvalidAddress> {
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

/// Parses `address` or `address:port`, the address for clients outside the cluster's network.
pub(crate) fn parse_outside_address(text: &str) -> Result<OutsideAddress, InvalidAddress> {
    const ADDRESS_HELP: &str =
        "write a name or an IPv4 address, with or without a port: `home.example.org:19092`";
    let bad = |cause| InvalidAddress {
        cause,
        help: ADDRESS_HELP,
    };

    if text.contains('/') {
        return Err(bad("it contains a slash"));
    }
    let (address, port) = match text.rsplit_once(':') {
        Some((address, port)) if !address.contains(':') => (address, Some(port)),
        _ => (text, None),
    };
    check_address(address)?;

    let port = match port.map(str::parse::<u16>) {
        None => None,
        Some(Ok(port)) if port > 0 => Some(port),
        Some(_) => return Err(bad("ports are numbers from 1 to 65535")),
    };
    Ok(OutsideAddress {
        address: address.to_owned(),
        port,
    })
}

/// Whether a text is `localhost` or a loopback address.
pub(crate) fn is_loopback(text: &str) -> bool {
    text == "localhost" || text.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns the loopback address of the nth local host: 127.0.0.2 for the first.
pub(crate) fn nth_loopback(nth: u32) -> String {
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

    #[test]
    fn reads_an_address_with_and_without_a_port() {
        for good in [
            "home.example.org",
            "home.example.org:19092",
            "203.0.113.7:1",
            "localhost:19092",
        ] {
            let parsed = parse_outside_address(good).map(|outside| outside.to_string());
            assert_eq!(parsed.ok().as_deref(), Some(good));
        }
        for bad in [
            "",
            ":19092",
            "home:",
            "home:0",
            "home:70000",
            "home:x",
            "http://home",
            "http://home:80",
            "fe80::1",
            "pi@home:1",
            "0.0.0.0:9",
        ] {
            assert!(parse_outside_address(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn each_instance_on_a_host_gets_its_own_outside_port() {
        let endpoint = |text: &str, own_port, nth| {
            let outside = parse_outside_address(text).ok().expect("an address");
            outside.endpoint_of_instance(own_port, nth)
        };
        assert_eq!(endpoint("home", 19092, 1), "home:19092");
        assert_eq!(endpoint("home", 19093, 2), "home:19093");
        assert_eq!(endpoint("home:5000", 19092, 1), "home:5000");
        assert_eq!(endpoint("home:5000", 19093, 2), "home:5001");
    }
}
