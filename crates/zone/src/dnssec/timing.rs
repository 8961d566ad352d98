//! When a key is published and when it signs, as `dnssec-settime` says.

/// The times of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyTiming {
    /// When it is in the DNSKEY RRset: `Publish`, `Delete`.
    pub(super) published: TimeSpan,
    /// When it signs: `Activate`, `Inactive`.
    pub(super) active: TimeSpan,
    /// When the parent may be told of it: `SyncPublish`, `SyncDelete`.
    pub(super) synced: TimeSpan,
}

/// From one time until another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeSpan {
    /// Its first second; `None` if it never begins.
    pub(super) from: Option<u32>,
    /// The first second after it; `None` if it never ends.
    pub(super) until: Option<u32>,
}

// === impl Timing ===

impl KeyTiming {
    /// Whether the key signs.
    pub(super) fn is_active(&self, now: u32) -> bool {
        self.active.contains(now) && !self.published.has_ended(now)
    }

    /// Whether the key is in the zone. One that signs has to be.
    pub(super) fn is_published(&self, now: u32) -> bool {
        self.published.contains(now) || self.is_active(now)
    }

    /// How many of the times have come.
    pub(super) fn passed(&self, now: u32) -> usize {
        let times = [self.published, self.active, self.synced].map(|it| [it.from, it.until]);
        times
            .as_flattened()
            .iter()
            .flatten()
            .filter(|time| **time <= now)
            .count()
    }
}

// === impl Span ===

impl TimeSpan {
    /// Whether it has begun and not ended.
    pub(super) fn contains(self, now: u32) -> bool {
        self.from.is_some_and(|from| from <= now) && !self.has_ended(now)
    }

    /// Whether it has ended.
    fn has_ended(self, now: u32) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}
