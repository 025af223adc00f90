//! Sizes, rates and durations, as users write and read them.
//!
//! `docs/reference/limits.md` has the notation. It is the same in the inventory, in descriptors and
//! on the command line. Only three things depend on the key, so they are the caller's choice:
//!
//! 1. whether `K`, `M` and `G` count in 1000 or in 1024 ([`SizeBase`]),
//! 2. what a number without a unit means, if anything ([`has_unit`]),
//! 3. which values are in range.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use bytesize::ByteSize;
use jiff::{SignedDuration, Span, SpanRelativeTo};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The number of seconds in a day.
pub const DAY: u64 = 86_400;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// What `K`, `M` and `G` mean, with or without a `B`. `KiB`, `MiB` and `GiB` are always binary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SizeBase {
    /// The size suffixes are powers of 1024.
    Binary,
    /// The size suffixes are powers of 1000.
    Decimal,
}

/// Why a text is not a size or a duration. The message says what to write instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    /// The text is not a size, or the size overflows 64 bits.
    #[error("write a size such as 500K, 10MB or 1.5G")]
    NotASize,
    /// The text is not a duration, or the duration is negative.
    #[error("write a duration such as 90s, 10m, 2h or 1d")]
    NotADuration,
    /// The duration has a fraction of a second, but whole seconds are required.
    #[error("write a duration of whole seconds")]
    FractionOfSecond,
}

/// Whether a text is more than a bare number. Keys that have no natural unit require this.
#[must_use]
pub fn has_unit(text: &str) -> bool {
    text.trim().parse::<f64>().is_err()
}

/// Parses a size such as `500K` or `1.5GiB` into bytes, rounded down. A bare number is bytes.
///
/// # Errors
/// [`UnitError::NotASize`].
pub fn parse_size(text: &str, base: SizeBase) -> Result<u64, UnitError> {
    let mut text = text.trim().to_ascii_lowercase();

    // bytesize would read `1.5` as 1 byte, though its unit was surely forgotten.
    if text.contains('.') && !has_unit(&text) {
        return Err(UnitError::NotASize);
    }

    // French writes `o` for octet: `2 Go`.
    if let Some(prefix) = text.strip_suffix('o') {
        text = format!("{prefix}b");
    }

    // For bytesize, only a unit with an `i` is binary.
    let prefix = text.strip_suffix('b').unwrap_or(&text);
    if base == SizeBase::Binary && prefix.ends_with(['k', 'm', 'g', 't', 'p', 'e']) {
        text = format!("{prefix}ib");
    }

    match text.parse() {
        // bytesize saturates instead of reporting an overflow.
        Ok(ByteSize(bytes)) if bytes < u64::MAX => Ok(bytes),
        _ => Err(UnitError::NotASize),
    }
}

/// Parses a binary size such as `512M` or `1.5G` into MiB, rounded down. A bare number is MiB.
///
/// # Errors
/// [`UnitError::NotASize`].
pub fn parse_mebibytes(text: &str) -> Result<u64, UnitError> {
    match text.trim().parse() {
        Ok(mebibytes) => Ok(mebibytes),
        Err(_) => Ok(parse_size(text, SizeBase::Binary)? / MIB),
    }
}

/// Parses a rate such as `20M` or `2.5MB/s` into bytes per second.
///
/// # Errors
/// [`UnitError::NotASize`].
pub fn parse_rate(text: &str, base: SizeBase) -> Result<u64, UnitError> {
    parse_size(text.trim_end_matches("/s"), base)
}

/// Parses a duration such as `90s`, `1.5h`, `1h 30m` or `1d`. A bare number is seconds.
///
/// A day has 24 hours. Months and years have no fixed length, so they are refused.
///
/// # Errors
/// [`UnitError::NotADuration`].
pub fn parse_duration(text: &str) -> Result<Duration, UnitError> {
    // jiff accepts only ASCII whitespace.
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Ok(seconds) = text.parse() {
        return Ok(Duration::from_secs(seconds));
    }

    // Only a `Span` has days and weeks, and only a `SignedDuration` any number of smaller units.
    let signed = text.parse::<SignedDuration>().or_else(|_| {
        let span: Span = text.parse()?;
        span.to_duration(SpanRelativeTo::days_are_24_hours())
    });
    signed
        .and_then(Duration::try_from)
        .map_err(|_| UnitError::NotADuration)
}

/// Parses a duration as [`parse_duration`] does, into whole seconds.
///
/// # Errors
/// [`UnitError::NotADuration`] or [`UnitError::FractionOfSecond`].
pub fn parse_seconds(text: &str) -> Result<u64, UnitError> {
    let duration = parse_duration(text)?;
    if duration.subsec_nanos() > 0 {
        return Err(UnitError::FractionOfSecond);
    }
    Ok(duration.as_secs())
}

/// Formats the size of a file or of memory, rounded down: `312 B`, `4.0 KiB`, `112.4 MiB`.
#[must_use]
pub fn format_bytes(bytes: u64) -> String {
    match bytes {
        0..KIB => format!("{bytes} B"),
        KIB..MIB => format_tenths(bytes, KIB, "KiB"),
        MIB..GIB => format_mebibytes(bytes),
        _ => format_tenths(bytes, GIB, "GiB"),
    }
}

/// Formats a size in MiB however large it is, rounded down: `0.3 MiB`, `2048.0 MiB`.
#[must_use]
pub fn format_mebibytes(bytes: u64) -> String {
    format_tenths(bytes, MIB, "MiB")
}

fn format_tenths(bytes: u64, unit: u64, name: &str) -> String {
    format!("{}.{} {name}", bytes / unit, bytes % unit * 10 / unit)
}

/// Formats a size for a sentence, in the largest unit that leaves two digits: `12 MiB`, `2048 KiB`.
#[must_use]
pub fn format_rough_bytes(bytes: u64) -> String {
    for (unit, name) in [(GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")] {
        if bytes >= 10 * unit {
            return format!("{} {name}", bytes.saturating_add(unit / 2) / unit);
        }
    }
    format!("{bytes} B")
}

/// Formats an amount of traffic or of disk space, with a decimal unit: `62.0 MB`.
#[must_use]
pub fn format_size(bytes: f64) -> String {
    ByteSize(bytes as u64).display().si().to_string()
}

/// Formats bytes per second with a decimal unit: `62.0 MB/s`.
#[must_use]
pub fn format_throughput(bytes_per_s: f64) -> String {
    format_size(bytes_per_s) + "/s"
}

/// Formats a measured time in milliseconds: `850ms`, `12.3s`, `2m 05s`, `1h 02m`.
#[must_use]
pub fn format_duration(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0 => format!("{ms}ms"),
        1..60 => format!("{seconds}.{}s", ms % 1000 / 100),
        60..3600 => format!("{}m {:02}s", seconds / 60, seconds % 60),
        _ => format!("{}h {:02}m", seconds / 3600, seconds % 3600 / 60),
    }
}

/// Formats seconds for a sentence, in the largest unit that gives at least 2: `5 min`, `180 days`.
#[must_use]
pub fn format_rough_duration(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        _ if seconds < 2 * DAY => format!("{} hours", seconds / 3600),
        _ => format!("{} days", seconds / DAY),
    }
}

/// Lets a `u64` of seconds be written as `90` or `10m` in a file: `#[serde(with = "Seconds")]`.
#[derive(Debug)]
pub struct Seconds;

/// The same as [`Seconds`], for an `Option<u64>`.
#[derive(Debug)]
pub struct OptionalSeconds;

/// Lets a `u64` of MiB be written as `512` or `1.5G` in a file: `#[serde(with = "Mebibytes")]`.
#[derive(Debug)]
pub struct Mebibytes;

impl Seconds {
    /// The `format` of such a value in a JSON schema.
    pub const FORMAT: &str = "seconds";

    /// Serializes a duration as a number of seconds, without a unit.
    pub fn serialize<S: Serializer>(seconds: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        seconds.serialize(serializer)
    }

    /// Reads a number, or a text as [`parse_seconds`] does.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        deserializer.deserialize_any(QuantityVisitor(parse_seconds))
    }
}

impl OptionalSeconds {
    /// Writes the bare number, or null.
    pub fn serialize<S: Serializer>(
        seconds: &Option<u64>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        seconds.serialize(serializer)
    }

    /// Reads null, a number, or a text as [`parse_seconds`] does.
    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<u64>, D::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Given(#[serde(with = "Seconds")] u64);

        let given = Option::<Given>::deserialize(deserializer)?;
        Ok(given.map(|Given(seconds)| seconds))
    }
}

impl Mebibytes {
    /// The `format` of such a value in a JSON schema.
    pub const FORMAT: &str = "mebibytes";

    /// Serializes a size as a number of MiB, without a unit.
    pub fn serialize<S: Serializer>(mebibytes: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        mebibytes.serialize(serializer)
    }

    /// Reads a number, or a text as [`parse_mebibytes`] does.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        deserializer.deserialize_any(QuantityVisitor(parse_mebibytes))
    }
}

/// Implements an inline JSON schema for a marker type, with a `format` that names the unit.
macro_rules! quantity_schema {
    ($marker:ty, $types:tt, $format:expr) => {
        impl JsonSchema for $marker {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($marker).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": $types, "format": $format })
            }
        }
    };
}

quantity_schema!(Seconds, ["integer", "string"], Seconds::FORMAT);
quantity_schema!(
    OptionalSeconds,
    ["integer", "string", "null"],
    Seconds::FORMAT
);
quantity_schema!(Mebibytes, ["integer", "string"], Mebibytes::FORMAT);

/// A serde visitor that accepts a number as it is, and passes a string to the given parser.
struct QuantityVisitor(fn(&str) -> Result<u64, UnitError>);

impl de::Visitor<'_> for QuantityVisitor {
    type Value = u64;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a whole number, or a number with its unit")
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<u64, E> {
        Ok(number)
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<u64, E> {
        u64::try_from(number).map_err(|_| E::invalid_value(de::Unexpected::Signed(number), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<u64, E> {
        self.0(text).map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use sdtd_testkit::property_config;

    use super::SizeBase::{Binary, Decimal};
    use super::*;

    #[test]
    fn size_base_applies_only_to_non_iec_units() {
        for (text, binary, decimal) in [
            ("512", 512, 512),
            ("512 B", 512, 512),
            ("1k", 1024, 1000),
            ("10MB", 10 * MIB, 10_000_000),
            ("1.5M", 3 * MIB / 2, 1_500_000),
            ("2 GiB", 2 * GIB, 2 * GIB),
            ("2.5MB/s", 5 * MIB / 2, 2_500_000),
        ] {
            assert_eq!(parse_rate(text, Binary), Ok(binary), "{text}");
            assert_eq!(parse_rate(text, Decimal), Ok(decimal), "{text}");
        }
    }

    #[test]
    fn invalid_sizes_are_rejected() {
        for text in [
            "",
            "G",
            "1X",
            "1.5",
            "-1G",
            "1.2.3G",
            "1M/s",
            "99999999999G",
        ] {
            assert_eq!(parse_size(text, Binary), Err(UnitError::NotASize), "{text}");
        }
    }

    #[test]
    fn durations_have_units_from_seconds_to_weeks() {
        for (text, seconds) in [
            ("7", 7),
            ("2 h", 7200),
            ("1.5h", 5400),
            ("1h 30m", 5400),
            ("1d", DAY),
            ("1w", 7 * DAY),
        ] {
            assert_eq!(parse_seconds(text), Ok(seconds), "{text}");
        }
        for text in ["", "m", "-1m", "1 month", "99999999999999999999d"] {
            assert_eq!(parse_seconds(text), Err(UnitError::NotADuration), "{text}");
        }
        assert_eq!(parse_seconds("1500ms"), Err(UnitError::FractionOfSecond));
    }

    #[test]
    fn quantities_deserialize_from_number_or_string_and_serialize_as_number() {
        #[derive(Serialize, Deserialize)]
        struct Limits {
            #[serde(with = "Seconds")]
            stop: u64,
            #[serde(default, with = "OptionalSeconds")]
            idle: Option<u64>,
            #[serde(with = "Mebibytes")]
            heap: u64,
        }

        let plain = r#"{"stop":600,"idle":null,"heap":1536}"#;
        for (text, written) in [
            (plain, plain),
            (r#"{"stop":"10m","heap":"1.5G"}"#, plain),
            (
                r#"{"stop":1,"idle":"1h","heap":"2"}"#,
                r#"{"stop":1,"idle":3600,"heap":2}"#,
            ),
        ] {
            let limits: Limits = serde_json::from_str(text).unwrap();
            assert_eq!(serde_json::to_string(&limits).unwrap(), written);
        }
    }

    #[test]
    fn durations_and_sizes_are_formatted_readably() {
        assert_eq!(
            [0, 850, 12_345, 125_000, 3_725_000].map(format_duration),
            ["0ms", "850ms", "12.3s", "2m 05s", "1h 02m"]
        );
        assert_eq!(
            [312, 4096, 117_860_000, 3 * GIB].map(format_bytes),
            ["312 B", "4.0 KiB", "112.4 MiB", "3.0 GiB"]
        );
        assert_eq!(
            [4096, 2 * MIB, 12 * MIB - 1].map(format_rough_bytes),
            ["4096 B", "2048 KiB", "12 MiB"]
        );
    }

    proptest! {
        #![proptest_config(property_config(256))]

        #[test]
        fn parsers_never_panic(text in "[0-9. +-]{0,22}[a-zA-Z/ é]{0,4}") {
            let _ = parse_rate(&text, Binary);
            let _ = parse_mebibytes(&text);
            let _ = parse_seconds(&text);
        }

        /// Heap sizes appear in rendered files, so an error of 1 MiB would restart a service.
        #[test]
        fn fractions_of_memory_are_exact(
            whole in 0..1024_u64,
            thousandths in 0..1000_u64,
            (unit, factor) in select(vec![("M", 1_u64), ("gb", KIB), (" GiB", KIB), ("T", MIB)]),
        ) {
            let text = format!("{whole}.{thousandths:03}{unit}");
            let exact = whole * factor + thousandths * factor / 1000;
            prop_assert_eq!(parse_mebibytes(&text), Ok(exact));
        }

        #[test]
        fn a_duration_is_its_number_times_its_unit(
            number in 0..1_000_000_u64,
            space in " {0,2}",
            (unit, factor) in select(vec![("s", 1_u64), ("m", 60), ("h", 3600), ("d", DAY)]),
        ) {
            let text = format!("{number}{space}{unit}");
            prop_assert_eq!(parse_seconds(&text), Ok(number * factor));
        }

        #[test]
        fn formatted_size_parses_back(digits in 0..1_u64 << 44, shift in 0..44_u32) {
            let bytes = digits >> shift;
            for text in [format_bytes(bytes), format_rough_bytes(bytes), format_size(bytes as f64)] {
                let read = parse_size(&text, Decimal).unwrap();
                prop_assert!(read.abs_diff(bytes) <= bytes / 10 + 1, "{} for {}", text, bytes);
            }
        }

        #[test]
        fn formatted_duration_parses_back(digits in 0..1_u64 << 36, shift in 0..36_u32) {
            let ms = digits >> shift;
            let read = parse_duration(&format_duration(ms)).unwrap();
            prop_assert!((ms - ms / 10..=ms).contains(&(read.as_millis() as u64)));

            let seconds = ms / 1000;
            let read = parse_seconds(&format_rough_duration(seconds)).unwrap();
            prop_assert!((seconds / 2..=seconds).contains(&read));
        }
    }
}
