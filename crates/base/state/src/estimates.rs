//! The remaining times of the temporary settings that were read from a file.
//!
//! They rely on the time of day, so they are computed again whenever the clock is corrected.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_runtime::clock::{MAX_AHEAD, TimeOfDay};

use crate::entry::{SettingEntry, SettingRecord, milliseconds};
use crate::merge::SettingsPolicy;
use crate::settings_file::StoredSetting;
use crate::snapshot::{SettingsSnapshot, active};

/// What the file says about each of those settings, by key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Estimates(BTreeMap<Arc<str>, StoredLifetime>);

#[derive(Clone, Copy, Debug)]
struct StoredLifetime {
    /// The checksum of the entry.
    checksum: u64,
    written_at_ms: u64,
    /// The time that remained then.
    remaining_ms: u64,
    read_at: Instant,
    stays_in_doubt: bool,
}

impl Estimates {
    /// Returns the entry of a stored setting, with the time that remains of it.
    pub(crate) fn read(
        &mut self,
        stored: StoredSetting,
        policy: &SettingsPolicy,
        time: TimeOfDay,
        now: Instant,
    ) -> SettingEntry {
        let StoredSetting {
            written_at_ms,
            record,
        } = stored;
        let record = SettingRecord {
            is_estimate: record.lifetime_ms.is_some(),
            ..record
        };
        let mut entry = SettingEntry::new(record, false, now);
        let Some(end) = entry.expires() else {
            return entry;
        };
        let stays = policy.stays_in_doubt.zip(active(&entry, now));
        let lifetime = StoredLifetime {
            checksum: entry.checksum,
            written_at_ms,
            remaining_ms: milliseconds(end - now),
            read_at: now,
            stays_in_doubt: stays.is_some_and(|(stays, setting)| stays(&setting)),
        };
        if lifetime.remaining_ms > 0 {
            entry.set_stored_end(written_at_ms.saturating_add(lifetime.remaining_ms));
        }
        self.0.insert(Arc::clone(&entry.key), lifetime);
        entry.ending_at(lifetime.end(time, now))
    }

    /// Returns an entry as it must be stored. An estimate keeps the times that it was made from.
    pub(crate) fn to_stored(
        &self,
        entry: &SettingEntry,
        time: TimeOfDay,
        now: Instant,
    ) -> StoredSetting {
        let mut stored = StoredSetting {
            written_at_ms: milliseconds(time.latest()),
            record: entry.to_record(now),
        };
        if let Some(lifetime) = self.of(entry) {
            stored.written_at_ms = lifetime.written_at_ms;
            stored.record.remaining_ms = Some(lifetime.remaining_ms);
        }
        stored
    }

    /// Returns whether a setting was stored under a clock that was far ahead. Unless it is
    /// [reconsidered](Self::reconsider) and stored again, it would begin anew at each start.
    pub(crate) fn has_future_write(&self, time: TimeOfDay) -> bool {
        self.0
            .values()
            .any(|lifetime| lifetime.is_from_future(time))
    }

    /// Computes the ends in `settings` again.
    pub(crate) fn reconsider(
        &mut self,
        settings: &mut SettingsSnapshot,
        time: TimeOfDay,
        now: Instant,
    ) {
        for lifetime in self
            .0
            .values_mut()
            .filter(|lifetime| lifetime.is_from_future(time))
        {
            lifetime.remaining_ms = milliseconds(lifetime.end(time, now) - now);
            lifetime.written_at_ms = milliseconds(time.clock);
            lifetime.read_at = now;
        }
        for key in self.0.keys() {
            let entry = settings.entry(key);
            if let Some((entry, lifetime)) = entry.zip(entry.and_then(|entry| self.of(entry))) {
                settings.replace(entry.ending_at(lifetime.end(time, now)));
            }
        }
    }

    /// Returns whether `received` is only another member's estimate for a setting that stays in doubt.
    /// That member's clock may be ahead, so this one goes by its own.
    pub(crate) fn overrules(&self, received: &SettingEntry) -> bool {
        self.of(received)
            .is_some_and(|lifetime| lifetime.stays_in_doubt)
    }

    fn of(&self, entry: &SettingEntry) -> Option<&StoredLifetime> {
        let lifetime = self.0.get(&entry.key)?;
        (entry.is_estimate() && lifetime.checksum == entry.checksum).then_some(lifetime)
    }
}

impl StoredLifetime {
    fn is_from_future(&self, time: TimeOfDay) -> bool {
        time.remembered.is_none() && self.written_at_ms > milliseconds(time.clock + MAX_AHEAD)
    }

    fn end(&self, time: TimeOfDay, now: Instant) -> Instant {
        let since_write = time
            .presumed()
            .checked_sub(Duration::from_millis(self.written_at_ms));
        let by_clock = match since_write {
            Some(elapsed) if time.remembered.is_none() => elapsed,
            _ if self.stays_in_doubt => since_write.unwrap_or_default(),
            _ => return now,
        };
        let elapsed = by_clock.max(now.saturating_duration_since(self.read_at));
        now + Duration::from_millis(self.remaining_ms).saturating_sub(elapsed)
    }
}

#[cfg(test)]
mod tests {
    use portolan_runtime::clock::now;

    use super::*;

    #[test]
    fn in_doubt_a_pause_ends_and_a_restriction_runs_by_the_remembered_time() {
        let now = now();
        let seconds = Duration::from_secs;
        // Each was written at 1,000 s with 300 s left.
        for (clock, remembered, pause, restriction) in [
            (1_100, None, 200, 200),
            (2_000, None, 0, 0),
            (999, None, 0, 300),
            (0, Some(1_050), 0, 250),
            (900_000, Some(1_050), 0, 250),
            (0, Some(2_000), 0, 0),
        ] {
            let time = TimeOfDay {
                clock: seconds(clock),
                remembered: remembered.map(seconds),
            };
            let remaining = [false, true].map(|stays_in_doubt| {
                let lifetime = StoredLifetime {
                    checksum: 0,
                    written_at_ms: 1_000_000,
                    remaining_ms: 300_000,
                    read_at: now,
                    stays_in_doubt,
                };
                (lifetime.end(time, now) - now).as_secs()
            });
            assert_eq!(remaining, [pause, restriction], "{time:?}");
        }
    }
}
