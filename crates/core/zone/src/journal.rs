//! The change history of a zone, for incremental transfers (RFC 1995).

use std::sync::Arc;

use crate::{Zone, ZoneDiff, is_newer};

/// The current version of a zone and its recent changes. It is immutable: a change produces a new
/// journal.
#[derive(Clone, Debug)]
pub struct ZoneJournal {
    zone: Arc<Zone>,
    /// The serial of the version with which the journal began.
    first_serial: u32,
    /// The number of records in `zone`.
    record_count: usize,
    /// The most recent changes, oldest first. Each ends at the version where the next one begins.
    steps: Vec<JournalEntry>,
}

/// The change from one version of a zone to the next.
#[derive(Clone, Debug)]
struct JournalEntry {
    /// The serial of the older version.
    from: u32,
    difference: Arc<ZoneDiff>,
}

impl ZoneJournal {
    /// Creates a journal without any history.
    pub fn new(zone: Arc<Zone>) -> Self {
        Self {
            first_serial: zone.soa().serial,
            record_count: zone.record_count(),
            zone,
            steps: Vec::new(),
        }
    }

    /// Returns the current version of the zone.
    pub fn zone(&self) -> &Arc<Zone> {
        &self.zone
    }

    /// Returns the serial of the version with which the journal began. An earlier process may have
    /// used it for other records, if the zone file was edited while the server was stopped.
    pub fn first_serial(&self) -> u32 {
        self.first_serial
    }

    /// Returns a journal with `zone` as its new version. Old changes are dropped once there are
    /// more than [`MAX_JOURNAL_ENTRIES`] of them or they contain more records than the zone; a
    /// secondary that is further behind gets a full transfer.
    #[must_use]
    pub fn with_version(&self, zone: Arc<Zone>) -> Self {
        let from = self.zone.soa().serial;
        let to = zone.soa().serial;
        let record_budget = self.record_count.max(MIN_RECORD_BUDGET);
        // Secondaries do not detect a change unless the serial increases.
        let difference = is_newer(to, from)
            .then(|| ZoneDiff::between(&self.zone, &zone, record_budget))
            .flatten();
        let Some(difference) = difference else {
            return Self::new(zone);
        };
        let mut steps = self.steps.clone();
        let records = self.record_count + difference.added.len();
        let record_count = records.saturating_sub(difference.removed.len());
        steps.push(JournalEntry {
            from,
            difference: Arc::new(difference),
        });
        let mut sum = 0;
        let kept = steps
            .iter()
            .rev()
            .take(MAX_JOURNAL_ENTRIES)
            .take_while(|step| {
                sum += step.difference.removed.len() + step.difference.added.len();
                sum <= record_budget
            })
            .count();
        steps.drain(..steps.len() - kept);
        Self {
            zone,
            first_serial: self.first_serial,
            record_count,
            steps,
        }
    }

    /// Returns the changes from the version `serial` to the current one, oldest first, or `None` if
    /// the journal does not contain that version's changes.
    pub fn since(&self, serial: u32) -> Option<Vec<Arc<ZoneDiff>>> {
        let at = self.steps.iter().position(|step| step.from == serial)?;
        let steps = self.steps.get(at..).unwrap_or_default().iter();
        Some(steps.map(|step| Arc::clone(&step.difference)).collect())
    }
}

/// The maximum number of changes in a journal.
pub const MAX_JOURNAL_ENTRIES: usize = 1000;

/// The number of changed records that a journal may hold even if the zone is smaller.
const MIN_RECORD_BUDGET: usize = 1000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::InputFile;

    /// Builds a zone with `count` address records whose last octet is `first`.
    fn zone(serial: u32, first: u8, count: usize) -> Arc<Zone> {
        let addresses = (0..count).map(|n| format!("a{n} A 192.0.2.{first}\n"));
        let text = format!("$TTL 60\n@ SOA a b {serial} 2 3 4 5\n");
        let source = InputFile {
            name: "db".into(),
            octets: (text + &addresses.collect::<String>()).into_bytes(),
        };
        let apex = "example.org".parse().unwrap();
        let loaded = Zone::read(&apex, source, &mut |_, _| Err(String::new()));
        Arc::new(loaded.unwrap().zone)
    }

    /// Builds a journal from consecutive versions.
    fn journal(versions: &[Arc<Zone>]) -> ZoneJournal {
        let (first, others) = versions.split_first().unwrap();
        let first = ZoneJournal::new(Arc::clone(first));
        others.iter().fold(first, |journal, zone| {
            journal.with_version(Arc::clone(zone))
        })
    }

    #[test]
    fn changes_lead_from_any_version_to_the_last() {
        let versions = [zone(1, 1, 3), zone(2, 2, 3), zone(5, 2, 4)];
        let journal = journal(&versions);
        for known in &versions[..2] {
            let steps = journal.since(known.soa().serial).unwrap();
            let last = steps
                .iter()
                .try_fold(Zone::clone(known), |zone, step| step.apply(&zone));
            assert_eq!(last.unwrap().digest(), versions[2].digest());
        }
        assert!(journal.since(5).is_none() && journal.since(4).is_none());
    }

    #[test]
    fn a_serial_that_does_not_rise_ends_the_history() {
        for last in [1, 2] {
            let journal = journal(&[zone(1, 1, 1), zone(2, 2, 1), zone(last, 3, 1)]);
            assert!(journal.since(1).is_none(), "{last}");
        }
    }

    #[test]
    fn the_oldest_of_too_many_changes_is_dropped() {
        // The zone is larger than all these changes, which have two SOA records each.
        let first = zone(0, 1, 3 * MAX_JOURNAL_ENTRIES);
        let serials = 0..=u32::try_from(MAX_JOURNAL_ENTRIES).unwrap() + 1;
        let versions = serials.map(|serial| Arc::new(first.with_serial(serial)));
        let journal = journal(&versions.collect::<Vec<_>>());
        assert!(journal.since(0).is_none());
        assert_eq!(journal.since(1).unwrap().len(), MAX_JOURNAL_ENTRIES);
    }

    #[test]
    fn the_history_is_no_longer_than_the_zone() {
        // Each change contains both SOAs and two addresses.
        let changes = |count: u32| {
            let versions = (1..=count + 1).map(|serial| zone(serial, u8::from(serial % 2 == 0), 2));
            journal(&versions.collect::<Vec<_>>())
        };
        let room = u32::try_from(MIN_RECORD_BUDGET).unwrap() / 6;
        assert!(changes(room).since(1).is_some());
        assert!(changes(room + 1).since(1).is_none());
        assert!(changes(room + 1).since(2).is_some());
        // A single change that exceeds the budget clears the history.
        assert!(
            journal(&[zone(1, 1, 600), zone(2, 2, 600)])
                .since(1)
                .is_none()
        );
    }
}
