//! Parses and formats positions, durations and sizes for the command line. Errors are messages for
//! the user.

use std::time::Duration;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, ZonedDateTime, civil};

use sdtd_driver::messaging::LogPosition;
use sdtd_model::units::{self, DAY, SizeBase};

pub use sdtd_model::units::{format_size, format_throughput};

/// Parses `start`, `end`, an offset, `-N` (before the end), `6 hours ago`, or a date with an
/// optional local time.
///
/// # Errors
/// When the text is none of these.
pub fn parse_position(text: &str) -> Result<LogPosition, String> {
    Ok(match (text, text.parse::<i64>()) {
        ("start" | "beginning" | "earliest", _) => LogPosition::Start,
        ("end" | "latest", _) => LogPosition::End,
        (_, Ok(offset @ 0..)) => LogPosition::Offset(offset),
        (_, Ok(negative)) => LogPosition::BeforeEnd(negative.saturating_neg()),
        _ => {
            let help = r#"write start, end, an offset, -10 for the last ten, "6 hours ago", or "2026-12-24 18:00""#;
            LogPosition::Time(parse_time(text).ok_or(help)?.as_millisecond())
        }
    })
}

/// Parses `6 hours ago`, or a date and time, which is local unless it has an offset.
fn parse_time(text: &str) -> Option<Timestamp> {
    if text.ends_with(" ago") {
        return Some(
            ZonedDateTime::now()
                .checked_add(text.parse::<Span>().ok()?)
                .ok()?
                .timestamp(),
        );
    }
    text.parse().ok().or_else(|| {
        TimeZone::system()
            .to_timestamp(text.parse::<civil::DateTime>().ok()?)
            .ok()
    })
}

/// Parses a duration from 1 second to 30 days, such as `30s` or `5m`; a bare number means seconds.
///
/// # Errors
/// When the text is not a duration, or is out of that range.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    units::parse_duration(text)
        .ok()
        .filter(|duration| (1..=30 * DAY).contains(&duration.as_secs()))
        .ok_or_else(|| "write a duration of at least one second, such as 30s, 5m or 2h".to_owned())
}

/// Parses a positive number of bytes with an optional decimal unit, such as `500`, `1K`, `2.5MB` or
/// `100MB/s`.
///
/// # Errors
/// When the text is not a positive number of bytes.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    units::parse_rate(text, SizeBase::Decimal)
        .ok()
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| "write a number of bytes above 0, such as 500, 20K or 100M".to_owned())
}

/// Returns the present time as the timestamp of a message: signed milliseconds since 1970.
#[must_use]
pub fn now_ms() -> i64 {
    sdtd_model::unix_time_ms().cast_signed()
}

/// Formats milliseconds since 1970 as a local date and time, to the second; `?` if out of range.
#[must_use]
pub fn format_local_time(timestamp_ms: i64) -> String {
    match Timestamp::from_millisecond(timestamp_ms) {
        Ok(time) => time
            .to_zoned_datetime(TimeZone::system())
            .strftime("%F %T")
            .to_string(),
        Err(_) => "?".to_owned(),
    }
}

/// Returns the time zone of [`format_local_time`]: its name, or else its offset, as in `+01:00`.
#[must_use]
pub fn name_time_zone() -> String {
    let offset = || ZonedDateTime::now().strftime("%:z").to_string();
    TimeZone::system()
        .iana_name()
        .map_or_else(offset, str::to_owned)
}

/// Formats a fraction as a rounded percentage, such as `98%`.
#[must_use]
pub fn format_percent(fraction: f64) -> String {
    format!("{:.0}%", fraction * 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_parsed() {
        assert_eq!(parse_position("-10"), Ok(LogPosition::BeforeEnd(10)));
        assert_eq!(
            parse_position("1970-01-01T01:00:01+01:00"),
            Ok(LogPosition::Time(1000))
        );
        let Ok(LogPosition::Time(time)) = parse_position("6 hours ago") else {
            unreachable!()
        };
        assert_eq!((now_ms() - time) / 3_600_000, 6);
        for text in ["2026-12-24", "2026-12-24 18:00", "2 days ago", "90s ago"] {
            assert!(
                matches!(parse_position(text), Ok(LogPosition::Time(_))),
                "{text}"
            );
        }
        for text in ["", "6 hours", "soon", "2026-13-01"] {
            assert!(parse_position(text).is_err(), "{text}");
        }
    }

    #[test]
    fn sizes_and_durations_are_positive() {
        assert_eq!(
            ["100M", "2.5MB/s", "0", "x"].map(|text| parse_bytes(text).ok()),
            [Some(100_000_000), Some(2_500_000), None, None]
        );
        assert_eq!(
            ["5m", "7", "0s", "-3s"].map(|text| Some(parse_duration(text).ok()?.as_secs())),
            [Some(300), Some(7), None, None]
        );
    }
}
