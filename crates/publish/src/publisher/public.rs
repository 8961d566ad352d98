//! The public address: as the `target`, and in records that have to follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_feed::Wish;
use portolan_proto::{Name, Rdata};
use portolan_target::{Public, PublicRecord, RecordState, Target};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Publisher;
use crate::plan::{self, Kept, State};

/// How a publisher follows the public address.
pub(super) struct PublicAddress {
    /// The address, as it changes.
    changes: watch::Receiver<Public>,
    /// The address, and the one before: sources may want that for a moment longer.
    known: [Public; 2],
    /// The `target` of the publisher, if that names the public address.
    targets: Vec<Target>,
    /// Takes the records of a zone that have the address.
    note: Box<Note>,
    /// The zones that it has taken records of.
    zones: BTreeSet<Name>,
    /// The addresses that were written to records since the last report.
    written: BTreeSet<(Name, IpAddr)>,
}

/// Takes the records of a zone that have the public address.
type Note = dyn Fn(&Name, &[PublicRecord]) + Send + Sync;

// === impl Publisher ===

impl<P> Publisher<P> {
    /// Follows the public address. `targets`, if there are any, are published in the place of
    /// addresses that others are not told. `note` hears of the records that have the address.
    pub fn follow_public(
        &mut self,
        changes: watch::Receiver<Public>,
        targets: Vec<Target>,
        note: Box<Note>,
    ) {
        self.public = Some(PublicAddress {
            changes,
            known: Default::default(),
            targets,
            note,
            zones: BTreeSet::new(),
            written: BTreeSet::new(),
        });
        self.take_public();
    }

    /// Takes the address as it is now. Says whether the `target` depends on it.
    fn take_public(&mut self) -> bool {
        let Some(public) = &mut self.public else {
            return false;
        };
        let now = *public.changes.borrow_and_update();
        public.known = [now, public.known[0]];
        if !public.targets.is_empty() {
            let addresses = instead(&now, &public.targets);
            self.config.settings.target = Some(plan::Target::Addresses(addresses));
        }
        !public.targets.is_empty()
    }

    /// The address has changed.
    pub(super) fn on_public(&mut self) {
        if self.take_public() {
            for zone in &mut self.zones {
                zone.schedule.changed(Instant::now());
            }
        }
    }

    /// Remembers the records with the public address whose values a change has replaced.
    pub(super) fn note_written(&mut self, change: &plan::Change) {
        let Some(public) = &mut self.public else {
            return;
        };
        for part in &change.parts {
            let before = part.before.as_ref().map(|set| &set.data);
            let changed = part.after.iter().filter(|set| Some(&set.data) != before);
            for address in changed.flat_map(|set| &set.data).filter_map(address) {
                if public.known.iter().any(|it| it.has(address)) {
                    public.written.insert((change.name.clone(), address));
                }
            }
        }
    }

    /// Tells how the records of a zone are that have the public address.
    pub(super) fn note_public(
        &mut self,
        apex: &Name,
        wishes: &[&Wish],
        state: &dyn Fn(&Name) -> RecordState,
    ) {
        let Some(public) = self
            .public
            .as_mut()
            .filter(|it| !it.known.iter().all(Public::is_unknown))
        else {
            return;
        };
        let (mut records, written) = (Vec::new(), std::mem::take(&mut public.written));
        for wish in wishes.iter().filter(|it| it.name.is_within(apex)) {
            let (values, ttl) = plan::values(wish, &self.config.settings);
            for address in values.iter().filter_map(address) {
                if public.known.iter().any(|it| it.has(address)) {
                    records.push(PublicRecord {
                        name: wish.name.clone(),
                        zone: apex.clone(),
                        address,
                        ttl,
                        state: state(&wish.name),
                        was_written: written.contains(&(wish.name.clone(), address)),
                    });
                }
            }
        }
        public.zones.insert(apex.clone());
        (public.note)(apex, &records);
    }
}

// === impl PublicAddress ===

impl PublicAddress {
    /// Waits for another address. Cancel safe.
    pub(super) async fn changed(public: &mut Option<Self>) {
        if let Some(public) = public
            && public.changes.changed().await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// Says that this publisher keeps no records any more.
    pub(super) fn forget(&mut self) {
        for zone in std::mem::take(&mut self.zones) {
            (self.note)(&zone, &[]);
        }
    }
}

impl Drop for PublicAddress {
    fn drop(&mut self) {
        self.forget();
    }
}

fn address(value: &Rdata) -> Option<IpAddr> {
    match value {
        Rdata::A(v4) => Some(IpAddr::V4(*v4)),
        Rdata::Aaaa(v6) => Some(IpAddr::V6(*v6)),
        Rdata::Cname(_) | Rdata::Ptr(_) => None,
    }
}

/// What `targets` stand for: nothing while one of them has no address.
fn instead(public: &Public, targets: &[Target]) -> Vec<IpAddr> {
    if targets.iter().any(|it| public.resolve(&[*it]).is_empty()) {
        return Vec::new();
    }
    let filled = Public {
        v4: public.v4.or(Some(Ipv4Addr::UNSPECIFIED)),
        v6: public.v6.or(Some(Ipv6Addr::UNSPECIFIED)),
        ..*public
    };
    filled.resolve(targets)
}

/// How a record is once its zone has been listed.
pub(super) fn before_changes(plan: &plan::Plan, name: &Name) -> RecordState {
    match plan.kept.contains_key(name)
        || plan
            .changes
            .binary_search_by(|it| it.name.cmp(name))
            .is_ok()
    {
        true => RecordState::Differs,
        false => RecordState::InSync,
    }
}

/// How a record is after a cycle that has left the names `kept` alone, or has failed.
pub(super) fn after_changes(kept: Option<&BTreeMap<Name, Kept>>, name: &Name) -> RecordState {
    kept.map_or(RecordState::Failed, |kept| match kept.get(name) {
        None => RecordState::InSync,
        Some(kept) if kept.state == State::Refused => RecordState::Refused,
        Some(_) => RecordState::Differs,
    })
}
