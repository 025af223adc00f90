//! Throttles password guessing: after a few failures, an address gets one attempt per interval.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

const UNTHROTTLED_ATTEMPTS: u32 = 10;
const THROTTLE_INTERVAL: Duration = Duration::from_secs(5);
const FAILURE_TTL: Duration = Duration::from_secs(600);
/// Addresses beyond this limit share a single failure counter.
const MAX_TRACKED_ADDRESSES: usize = 1024;

/// The number of failed attempts of each address, and the time of the last failure.
#[derive(Default)]
pub(super) struct LoginThrottle(BTreeMap<Option<IpAddr>, (u32, Instant)>);

impl LoginThrottle {
    /// Whether an address is throttled. If so, the caller must not check its password at all.
    pub(super) fn must_wait(&self, client: IpAddr) -> bool {
        let failures = self.0.get(&self.key_of(client));
        failures.is_some_and(|(count, last)| {
            *count >= UNTHROTTLED_ATTEMPTS && last.elapsed() < THROTTLE_INTERVAL
        })
    }

    /// Counts a wrong password. Returns whether throttling starts with this failure.
    pub(super) fn count_failure(&mut self, client: IpAddr) -> bool {
        self.0.retain(|_, (_, last)| last.elapsed() < FAILURE_TTL);
        let key = self.key_of(client);
        let count = self.0.get(&key).map_or(1, |(count, _)| count + 1);
        self.0.insert(key, (count, Instant::now()));
        count == UNTHROTTLED_ATTEMPTS
    }

    fn key_of(&self, client: IpAddr) -> Option<IpAddr> {
        let has_room = self.0.len() < MAX_TRACKED_ADDRESSES;
        (has_room || self.0.contains_key(&Some(client))).then_some(client)
    }
}
