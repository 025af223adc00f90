//! The options of the commands that move data between members.

use clap::{Args, value_parser};

use sdtd_model::units::{self, SizeBase};
use sdtd_run::prepare::DataMoveOptions;

/// The default limit of bytes per second that a member sends and receives while data move.
/// It leaves bandwidth for clients on the network link of a small host.
const DEFAULT_THROTTLE: &str = "10M";

/// The option `--replicas`, the least number of replicas of topics.
#[derive(Debug, Args)]
pub struct ReplicasArg {
    /// Give topics at least N replicas, except those whose number the inventory sets.
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..))]
    replicas: Option<u16>,
}

/// The option `--throttle`, which limits how fast data move between members.
#[derive(Debug, Args)]
pub struct ThrottleArg {
    /// Limit how many bytes per second a member sends and receives while data move, such as `20M`; `none` for no
    /// limit.
    #[arg(long, value_name = "BYTES", default_value = DEFAULT_THROTTLE, value_parser = parse_rate)]
    throttle: ByteRate,
}

impl ThrottleArg {
    /// Returns the limit in bytes per second; `None` without a limit.
    pub fn bytes_per_second(&self) -> Option<u64> {
        self.throttle.0
    }
}

/// A limit in bytes per second; `None` for no limit.
#[derive(Debug, Clone, Copy)]
struct ByteRate(Option<u64>);

/// Parses a rate such as `10M`, in which K, M and G are powers of 1024, or `none`.
fn parse_rate(text: &str) -> Result<ByteRate, String> {
    if text == "none" {
        return Ok(ByteRate(None));
    }
    match units::parse_rate(text, SizeBase::Binary) {
        Ok(0) => Err("the limit must be more than 0".to_owned()),
        Ok(rate) => Ok(ByteRate(Some(rate))),
        Err(_) => Err("write a number with the unit K, M or G, such as 20M, or `none`".to_owned()),
    }
}

/// Builds a request's data move options from `--throttle` and `--replicas`.
pub fn data_move_options(moving: &ThrottleArg, replicas: &ReplicasArg) -> DataMoveOptions {
    DataMoveOptions {
        throttle: moving.bytes_per_second(),
        min_replication: replicas.replicas,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_parses_as_size_or_none() {
        let parsed = |text| parse_rate(text).map(|rate| rate.0);
        assert_eq!(parsed("20M"), Ok(Some(20 << 20)));
        assert_eq!(parsed("512"), Ok(Some(512)));
        assert_eq!(parsed("none"), Ok(None));
        for wrong in ["", "M", "0", "5X", "-1", "99999999999G"] {
            assert!(parsed(wrong).is_err(), "{wrong}");
        }
    }
}
