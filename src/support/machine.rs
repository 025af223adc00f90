//! Describes sdtd and the machine that it runs on, for a support bundle.

use std::fmt::Write as _;
use std::process::{Command, Stdio};

use sdtd_catalog::Catalog;

/// Lists the versions of sdtd, the system, SSH and the catalog's services.
pub(super) fn describe_machine(catalog: &Catalog) -> String {
    let mut text = format!("sdtd {}\n", env!("CARGO_PKG_VERSION"));
    let _ = writeln!(text, "system: {}", first_output_line("uname", &["-srm"]));
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = release.lines().find_map(|l| l.strip_prefix("PRETTY_NAME="));
    let _ = writeln!(
        text,
        "distribution: {}",
        name.unwrap_or("?").trim_matches('"')
    );
    let _ = writeln!(text, "ssh: {}", first_output_line("ssh", &["-V"]));

    for (name, folder) in catalog.iter() {
        let versions: Vec<&str> = folder
            .descriptor
            .versions
            .keys()
            .map(String::as_str)
            .collect();
        let _ = writeln!(
            text,
            "service {name}: {} ({})",
            versions.join(", "),
            folder.origin
        );
    }
    text
}

/// Returns the first line of a program's output, or the error text if it can't be started.
fn first_output_line(program: &str, arguments: &[&str]) -> String {
    let ran = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output();
    let ran = match ran {
        Ok(ran) => [ran.stdout, ran.stderr].concat(),
        Err(error) => return error.to_string(),
    };
    let text = String::from_utf8_lossy(&ran).into_owned();
    text.lines().next().unwrap_or("?").to_owned()
}

/// Formats a time (seconds since 1970) in UTC, as in `20261121-144029`.
#[must_use]
pub fn format_timestamp(seconds: u64) -> String {
    let timestamp = jiff::Timestamp::from_second(seconds.cast_signed()).unwrap_or_default();
    timestamp.strftime("%Y%m%d-%H%M%S").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_formatted_in_utc() {
        for (seconds, expected) in [
            (0, "19700101-000000"),
            (951_782_400, "20000229-000000"),
            (1_709_251_199, "20240229-235959"),
            (1_795_272_029, "20261121-144029"),
            (4_107_542_400, "21000301-000000"),
        ] {
            assert_eq!(format_timestamp(seconds), expected);
        }
    }
}
