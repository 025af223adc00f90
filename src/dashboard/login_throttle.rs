//! Slows down the guessing of passwords: after a few wrong ones, an address gets one try at a time.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

const FREE_TRIES: u32 = 10;
const PAUSE: Duration = Duration::from_secs(5);
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// All further addresses count as one.
const MOST_ADDRESSES: usize = 1024;

/// How many wrong passwords each address has sent, and when the last one.
#[derive(Default)]
pub(super) struct LoginThrottle(BTreeMap<Option<IpAddr>, (u32, Instant)>);

impl LoginThrottle {
    /// Whether an address must wait. Its password must not be looked at then, not even a right one.
    pub(super) fn must_wait(&self, client: IpAddr) -> bool {
        let failures = self.0.get(&self.key_of(client));
        failures.is_some_and(|(count, last)| *count >= FREE_TRIES && last.elapsed() < PAUSE)
    }

    /// Counts a wrong password. Returns whether it was the last of the free tries.
    pub(super) fn count_failure(&mut self, client: IpAddr) -> bool {
        self.0
            .retain(|_, (_, last)| last.elapsed() < FORGOTTEN_AFTER);
        let key = self.key_of(client);
        let count = self.0.get(&key).map_or(1, |(count, _)| count + 1);
        self.0.insert(key, (count, Instant::now()));
        count == FREE_TRIES
    }

    fn key_of(&self, client: IpAddr) -> Option<IpAddr> {
        Some(client).filter(|_| self.0.len() < MOST_ADDRESSES || self.0.contains_key(&Some(client)))
    }
}
