//! The heartbeats of this member and of the others.

use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::SmallRng;

use crate::member::MemberId;
use crate::wire::MAX_VERSION;

/// The interval between heartbeats, each of which is sent with a digest of record set versions.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The heartbeat of this member.
#[derive(Debug)]
pub(super) struct OwnHeartbeat {
    /// The counter that our digests carry.
    pub(super) beat: u64,
    /// The time of the next heartbeat.
    pub(super) due_at: Instant,
    /// The last member listed in the previous anti-entropy digest; the next digest continues after
    /// it.
    pub(super) digest_cursor: Option<MemberId>,
}

/// The signs of life of another member.
#[derive(Debug)]
pub(super) struct RemoteHeartbeat {
    /// The highest heartbeat seen.
    pub(super) beat: u64,
    /// The time at which `beat` last advanced.
    pub(super) last_seen: Instant,
    /// The time of the last digest or request that the member itself has sent.
    pub(super) heard_at: Option<Instant>,
    /// The number of our own heartbeats since the last digest that the member itself has sent.
    pub(super) unheard_beats: usize,
}

impl OwnHeartbeat {
    /// Schedules the first heartbeat after a random delay.
    pub(super) fn new(rng: &mut SmallRng, now: Instant) -> Self {
        Self {
            beat: 0,
            due_at: now + HEARTBEAT_INTERVAL.mul_f64(rng.random()),
            digest_cursor: None,
        }
    }

    pub(super) fn schedule_next(&mut self, now: Instant) {
        self.due_at = (self.due_at + HEARTBEAT_INTERVAL).max(now + HEARTBEAT_INTERVAL / 2);
    }

    pub(super) fn advance(&mut self) {
        self.beat = (self.beat + 1).min(MAX_VERSION);
    }

    /// Advances the counter beyond `seen` if a peer has reported a higher value than ours.
    pub(super) fn catch_up(&mut self, seen: u64) {
        if seen > self.beat {
            self.beat = (seen + 1).min(MAX_VERSION);
        }
    }
}

impl RemoteHeartbeat {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            beat: 0,
            last_seen: now,
            heard_at: None,
            unheard_beats: 0,
        }
    }

    /// Records a heartbeat if it is higher than the last one.
    pub(super) fn note_beat(&mut self, beat: u64, now: Instant) {
        if beat > self.beat {
            self.beat = beat;
            self.last_seen = now;
        }
    }

    /// Records that the member itself has sent a digest.
    pub(super) fn note_direct_digest(&mut self, now: Instant) {
        self.heard_at = Some(now);
        self.unheard_beats = 0;
    }
}
