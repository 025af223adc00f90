//! Decides whether a host should go on downloading from its peer, or get the rest from the
//! operator's machine. It reads no clock and does no I/O: callers pass the times.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use sdtd_model::id::HostName;
use sdtd_plan::RelayChain;

/// How long a host may take to connect to a peer that has data for it. Small hosts are slow.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(12);
/// How long a connected host gets before its speed is judged.
const WARM_UP: Duration = Duration::from_secs(5);
/// The time over which the recent speed is computed.
const SPEED_WINDOW: Duration = Duration::from_secs(4);
/// How long nothing may arrive before the host stops waiting for its peer.
const STALL_TIMEOUT: Duration = Duration::from_secs(8);
/// How many bytes the peer must be ahead before its link is blamed. Otherwise the peer is waiting
/// too, and the bottleneck is further up the chain.
const MIN_PEER_LEAD_BYTES: u64 = 1 << 20;
/// The peer must also be ahead by this many seconds of its own download.
const MIN_PEER_LEAD_SECONDS: u64 = 2;
/// A host that will finish within this many seconds does not switch to a direct upload.
const MIN_REMAINING_SECONDS: u64 = 3;
/// The factor by which a direct upload must be faster to justify a switch, since speeds vary.
const MIN_SPEEDUP: u64 = 2;

/// Shorter uploads are not relayed, because a relay costs an SSH handshake on every host.
const MAX_DIRECT_UPLOAD_SECONDS: u64 = 15;

/// Whether this machine alone would upload for too long. `uplink` is in bytes per second, or 0 if
/// unknown.
#[must_use]
pub fn is_large_upload(chains: &[RelayChain], uplink: u64) -> bool {
    let all = chains
        .iter()
        .map(|chain| chain.size * chain.hosts.len() as u64);
    uplink == 0 || all.sum::<u64>() / uplink >= MAX_DIRECT_UPLOAD_SECONDS
}

/// Why a host stops downloading from its peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerSwitchReason {
    /// No data arrives from the peer.
    Silent,
    /// An upload from the operator's machine would be clearly faster than the peer.
    Slow,
    /// Too many other hosts of the chain have switched.
    TooManySwitches,
}

impl PeerSwitchReason {
    /// Describes the reason for users.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Silent => "it sends nothing",
            Self::Slow => "it is slower than this machine",
            Self::TooManySwitches => "the hosts pass packages on too slowly",
        }
    }
}

/// The highest speed at which this machine has uploaded packages in this run.
#[derive(Debug, Default)]
pub struct UplinkSpeed {
    best: u64,
    burst: Option<UploadBurst>,
}

/// The run's first upload and those that began with it. They share the uplink, so they add up.
#[derive(Debug, Clone, Copy)]
struct UploadBurst {
    began: Duration,
    ended: Duration,
    bytes: u64,
}

impl UplinkSpeed {
    /// Raises the highest speed if this upload was faster, alone or in its burst.
    pub fn note_upload(&mut self, bytes: u64, from: Duration, to: Duration) {
        self.best = self
            .best
            .max(bytes_per_second(bytes, to.saturating_sub(from)));

        let burst = match self.burst {
            Some(burst) if from.abs_diff(burst.began) < Duration::from_secs(1) => UploadBurst {
                began: burst.began.min(from),
                ended: burst.ended.max(to),
                bytes: burst.bytes + bytes,
            },
            Some(burst) => burst,
            None => UploadBurst {
                began: from,
                ended: to,
                bytes,
            },
        };
        self.best = self
            .best
            .max(bytes_per_second(burst.bytes, burst.ended - burst.began));
        self.burst = Some(burst);
    }

    /// Returns the highest upload speed so far in bytes per second; 0 if nothing was uploaded yet.
    #[must_use]
    pub fn bytes_per_second(&self) -> u64 {
        self.best
    }
}

fn bytes_per_second(bytes: u64, took: Duration) -> u64 {
    let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX).max(1);
    bytes.saturating_mul(1000) / millis
}

/// One host's download of a package.
#[derive(Debug, Default)]
struct RelayHostProgress {
    /// When the host connected to its peer.
    connected_at: Option<Duration>,
    /// Since when the peer has been clearly ahead of the host.
    behind_since: Option<Duration>,
    /// When bytes last arrived.
    last_arrival: Duration,
    /// How many bytes had arrived at which time, for the last seconds.
    arrivals: VecDeque<(Duration, u64)>,
    /// Whether the host failed, and so passes nothing on.
    excluded: bool,
}

impl RelayHostProgress {
    fn arrived_bytes(&self) -> u64 {
        self.arrivals.back().map_or(0, |(_, bytes)| *bytes)
    }

    /// Returns the speed of the last seconds in bytes per second.
    fn recent_speed(&self, now: Duration) -> u64 {
        let (then, bytes_then) = self.arrivals.front().copied().unwrap_or_default();
        bytes_per_second(self.arrived_bytes() - bytes_then, now.saturating_sub(then))
    }
}

/// Decides which hosts of a chain stop downloading from their peers.
#[derive(Debug)]
pub struct RelaySpeedCheck {
    size: u64,
    hosts: BTreeMap<HostName, RelayHostProgress>,
    /// How many hosts stopped downloading from their peers.
    switches: usize,
    all: usize,
}

impl RelaySpeedCheck {
    /// `size` is the package's in bytes, and `all` the number of hosts in the chain.
    #[must_use]
    pub fn new(size: u64, all: usize) -> Self {
        Self {
            size,
            hosts: BTreeMap::new(),
            switches: 0,
            all,
        }
    }

    /// Records how many bytes a host has by now. The count never decreases.
    pub fn note_arrived(&mut self, host: &HostName, now: Duration, arrived: u64) {
        let progress = self.hosts.entry(host.clone()).or_default();
        let arrived = arrived.min(self.size).max(progress.arrived_bytes());
        if arrived > progress.arrived_bytes() {
            progress.last_arrival = now;
        }

        progress.arrivals.push_back((now, arrived));
        while progress.arrivals.len() > 2 && progress.arrivals[1].0 + SPEED_WINDOW <= now {
            progress.arrivals.pop_front();
        }
    }

    /// Records that a host has connected to its peer.
    pub fn note_connected(&mut self, host: &HostName, now: Duration) {
        self.hosts.entry(host.clone()).or_default().connected_at = Some(now);
    }

    /// Records that a host failed, so that no other host waits for it.
    pub fn exclude_host(&mut self, host: &HostName) {
        self.hosts.entry(host.clone()).or_default().excluded = true;
    }

    /// Records that one more host stopped downloading from its peer.
    pub fn note_switch(&mut self) {
        self.switches += 1;
    }

    /// Returns why a host should stop downloading from `peer`; `None` to go on.
    ///
    /// `uplink` is the speed of this machine in bytes per second. Only a host that lags behind its
    /// peer is judged: one that waits together with its peer is not to blame.
    pub fn find_switch_reason(
        &mut self,
        host: &HostName,
        peer: &HostName,
        now: Duration,
        uplink: u64,
    ) -> Option<PeerSwitchReason> {
        let size = self.size;
        let waiting = self
            .hosts
            .values()
            .filter(|progress| progress.arrived_bytes() < size)
            .count();
        let source = self.hosts.get(peer);
        let peer_bytes = source.map_or(0, RelayHostProgress::arrived_bytes);
        let lag = source.map_or(0, |source| source.recent_speed(now) * MIN_PEER_LEAD_SECONDS);
        let has_peer_failed = source.is_some_and(|source| source.excluded);

        let progress = self.hosts.get_mut(host)?;
        let arrived = progress.arrived_bytes();
        if arrived >= size {
            return None;
        }

        if self.switches > 2.max(self.all / 4) {
            return Some(PeerSwitchReason::TooManySwitches);
        }
        if has_peer_failed && peer_bytes < size {
            return Some(PeerSwitchReason::Silent);
        }

        let is_behind = peer_bytes >= size || peer_bytes >= arrived + MIN_PEER_LEAD_BYTES.max(lag);
        progress.behind_since = is_behind.then(|| progress.behind_since.unwrap_or(now));

        // If all waiting hosts switched, they would share the uplink.
        let direct_speed = uplink / (waiting as u64).max(1);
        progress.compare_with_direct_upload(now, direct_speed, size - arrived)
    }
}

impl RelayHostProgress {
    /// `direct_speed` is in bytes per second, and `left` in bytes.
    fn compare_with_direct_upload(
        &self,
        now: Duration,
        direct_speed: u64,
        left: u64,
    ) -> Option<PeerSwitchReason> {
        let behind_since = self.behind_since?;
        let Some(connected_at) = self.connected_at else {
            return (now >= behind_since + CONNECT_TIMEOUT).then_some(PeerSwitchReason::Silent);
        };

        let since = behind_since.max(connected_at);
        if now < since + WARM_UP {
            return None;
        }
        if now >= since.max(self.last_arrival) + STALL_TIMEOUT {
            return Some(PeerSwitchReason::Silent);
        }

        let rate = self.recent_speed(now);
        let soon = left < rate.saturating_mul(MIN_REMAINING_SECONDS);
        (rate * MIN_SPEEDUP < direct_speed && !soon).then_some(PeerSwitchReason::Slow)
    }
}
