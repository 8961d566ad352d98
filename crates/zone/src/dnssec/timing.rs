//! When a key is published and when it signs, as `dnssec-settime` says.

/// The times of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Timing {
    /// When it is in the DNSKEY RRset: `Publish`, `Delete`.
    pub(super) published: Span,
    /// When it signs: `Activate`, `Inactive`.
    pub(super) active: Span,
    /// When the parent may be told of it: `SyncPublish`, `SyncDelete`.
    pub(super) synced: Span,
}

/// From one time until another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    /// Its first second; `None` if it never begins.
    pub(super) from: Option<u32>,
    /// The first second after it; `None` if it never ends.
    pub(super) until: Option<u32>,
}

// === impl Timing ===

impl Timing {
    /// Whether the key signs.
    pub(super) fn is_active(&self, now: u32) -> bool {
        self.active.has(now) && !self.published.is_over(now)
    }

    /// Whether the key is in the zone. One that signs has to be.
    pub(super) fn is_published(&self, now: u32) -> bool {
        self.published.has(now) || self.is_active(now)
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

impl Span {
    /// Whether it has begun and not ended.
    pub(super) fn has(self, now: u32) -> bool {
        self.from.is_some_and(|from| from <= now) && !self.is_over(now)
    }

    /// Whether it has ended.
    fn is_over(self, now: u32) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}
