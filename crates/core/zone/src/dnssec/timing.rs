//! The timing metadata of keys, as set by `dnssec-settime`.

/// The periods in which a key is published, signs, and is offered to the parent zone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct KeyTiming {
    /// The period during which the key is in the DNSKEY RRset, from its `Publish` to its `Delete`
    /// time.
    pub(super) published: TimeSpan,
    /// The signing period, from `Activate` to `Inactive`.
    pub(super) active: TimeSpan,
    /// The period during which the key is in the CDS and CDNSKEY RRsets, from its `SyncPublish` to
    /// its `SyncDelete` time.
    pub(super) synced: TimeSpan,
}

/// A half-open period of time, in Unix seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TimeSpan {
    /// The start of the period, or `None` if it never begins.
    pub(super) from: Option<u32>,
    /// The exclusive end of the period, or `None` if it never ends.
    pub(super) until: Option<u32>,
}

impl KeyTiming {
    /// Returns whether the key signs at `now`.
    pub(super) fn is_active(&self, now: u32) -> bool {
        self.active.contains(now) && !self.published.has_ended(now)
    }

    /// Returns whether the key is in the DNSKEY RRset at `now`. An active key always is.
    pub(super) fn is_published(&self, now: u32) -> bool {
        self.published.contains(now) || self.is_active(now)
    }

    /// Returns how many of the key's scheduled times, such as `Publish` and `Activate`, have passed
    /// at `now`.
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

impl TimeSpan {
    pub(super) fn contains(self, now: u32) -> bool {
        self.from.is_some_and(|from| from <= now) && !self.has_ended(now)
    }

    fn has_ended(self, now: u32) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}
