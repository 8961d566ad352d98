//! The state of one client address.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::mac::MacAddress;
use crate::name::ClientName;

/// The information about one address.
#[derive(Debug)]
pub(super) struct TrackedAddress {
    /// The time at which the address was added, changed its device, or resumed sending queries.
    pub(super) arrived: Instant,
    /// The time of the last query, or `None` if the address is only known from the neighbor table.
    pub(super) last_query: Option<Instant>,
    /// The serial numbers of the last two queries. Both are that of the last query if the other is
    /// too old, or came from another device.
    pub(super) last_queries: Range<u64>,
    /// The last time at which the address was in use together with another of its MAC address.
    pub(super) last_overlap: Option<Instant>,
    pub(super) mac: Option<MacAddress>,
    /// Whether a forwarder reported `mac`. Its report is newer than the neighbor table's.
    pub(super) is_mac_forwarded: bool,
    /// Whether the kernel is waiting for the MAC address.
    pub(super) awaits_mac: bool,
    /// The result of the local PTR lookup, or `None` before the first one.
    pub(super) local: Option<LocalReverseResult>,
    pub(super) upstream: UpstreamNameState,
}

/// The state of the PTR lookups at upstreams for one address.
#[derive(Debug, Default)]
pub(super) struct UpstreamNameState {
    pub(super) name: Option<ClientName>,
    /// The earliest time for the next lookup, or `None` before the first one.
    pub(super) due: Option<Instant>,
    pub(super) is_running: bool,
    /// The number of consecutive failed lookups.
    pub(super) failures: u32,
}

/// The result of searching this server's own records for the name of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LocalReverseResult {
    Named(ClientName),
    /// There is no local name, but an upstream may be queried.
    Forwarded,
    /// There is no local name, and no upstream may be queried.
    Unknown,
}

/// The result of a PTR query to an upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpstreamReverseResult {
    Answered {
        name: Option<ClientName>,
        ttl: Duration,
    },
    Failed,
}

/// The shortest time for which an upstream's answer is kept.
pub(super) const MIN_NAME_TTL: Duration = Duration::from_secs(60);

/// The longest time for which an upstream's answer is kept without a refresh.
const MAX_NAME_TTL: Duration = Duration::from_secs(3600);

/// The delay after a failed lookup. It doubles with each failure, up to [`MIN_NAME_TTL`].
const FIRST_RETRY_DELAY: Duration = Duration::from_secs(1);

impl TrackedAddress {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            arrived: now,
            last_query: None,
            last_queries: 0..0,
            last_overlap: None,
            mac: None,
            is_mac_forwarded: false,
            awaits_mac: false,
            local: None,
            upstream: UpstreamNameState::default(),
        }
    }

    /// Sets the MAC address. If another device had the address, forgets that device.
    pub(super) fn set_mac(&mut self, mac: MacAddress, now: Instant) {
        if self.mac.is_some_and(|previous| previous != mac) {
            self.arrived = now;
            self.last_queries.start = self.last_queries.end;
            self.last_overlap = None;
            self.upstream = UpstreamNameState::default();
        }
        self.mac = Some(mac);
    }
}

impl UpstreamNameState {
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.due.is_none_or(|due| due <= now)
    }

    /// Stores the result of a lookup. A failure keeps the name.
    pub(super) fn finish(&mut self, result: UpstreamReverseResult, now: Instant) {
        let delay = match result {
            UpstreamReverseResult::Answered { name, ttl } => {
                self.name = name;
                self.failures = 0;
                ttl.clamp(MIN_NAME_TTL, MAX_NAME_TTL)
            }
            UpstreamReverseResult::Failed => {
                let factor = 2_u32.saturating_pow(self.failures);
                self.failures = self.failures.saturating_add(1);
                FIRST_RETRY_DELAY.saturating_mul(factor).min(MIN_NAME_TTL)
            }
        };
        self.due = Some(now + delay);
        self.is_running = false;
    }
}
