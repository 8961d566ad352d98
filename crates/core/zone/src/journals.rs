//! The journals of a set of zones.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::Name;

use crate::{Zone, ZoneJournal, ZoneMap};

/// The journals of a set of zones, by apex. Cloning is cheap, so an update can work on a copy while
/// readers use the original.
#[derive(Clone, Debug, Default)]
pub struct ZoneJournalSet(BTreeMap<Name, Arc<ZoneJournal>>);

impl ZoneJournalSet {
    /// Returns the change journal of the zone `apex`, or `None` if there is none.
    pub fn get(&self, apex: &Name) -> Option<&Arc<ZoneJournal>> {
        self.0.get(apex)
    }

    /// Brings the journals up to date with `zones`. Returns the zones that are new or whose serial
    /// has changed.
    pub fn update(&mut self, zones: &ZoneMap) -> Vec<Arc<Zone>> {
        self.0.retain(|apex, _| zones.zone(apex).is_some());
        let mut changed = Vec::new();
        for zone in zones.iter().filter_map(|(_, zone)| zone.ok()) {
            let journal = match self.0.get(zone.apex()) {
                Some(journal) if Arc::ptr_eq(journal.zone(), zone) => continue,
                Some(journal) => journal.with_version(Arc::clone(zone)),
                None => ZoneJournal::new(Arc::clone(zone)),
            };
            let known = self.0.insert(zone.apex().clone(), Arc::new(journal));
            // The zone may have been reloaded without changes.
            if known.is_none_or(|known| known.zone().soa().serial != zone.soa().serial) {
                changed.push(Arc::clone(zone));
            }
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::InputFile;

    /// Builds a zone that contains only a SOA.
    fn zone(apex: &str, serial: u32) -> Arc<Zone> {
        let source = InputFile {
            name: "db".into(),
            octets: format!("$TTL 60\n@ SOA a b {serial} 2 3 4 5\n").into_bytes(),
        };
        let apex = apex.parse().unwrap();
        let loaded = Zone::read(&apex, source, &mut |_, _| Err(String::new()));
        Arc::new(loaded.unwrap().zone)
    }

    #[test]
    fn only_new_versions_are_reported() {
        let a = zone("a", 1);
        let b = zone("b", 1);
        let mut zones = ZoneMap::default();
        let mut journals = ZoneJournalSet::default();
        let mut follow = |zone: &Arc<Zone>| {
            zones.insert(zone.apex().clone(), Ok(Arc::clone(zone)));
            journals
                .update(&zones)
                .into_iter()
                .map(|zone| zone.apex().to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(follow(&a), ["a."]);
        assert_eq!(follow(&b), ["b."]);
        assert!(follow(&b).is_empty() && follow(&zone("b", 1)).is_empty());
        assert_eq!(follow(&zone("a", 2)), ["a."]);
        assert!(journals.get(a.apex()).unwrap().since(1).is_some());
        zones.remove(a.apex());
        assert!(journals.update(&zones).is_empty() && journals.get(a.apex()).is_none());
    }
}
