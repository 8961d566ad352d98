//! The public address: as the `target`, and in records that have to follow it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_feed::DesiredRecord;
use portolan_proto::{Name, Rdata};
use portolan_target::{AddressTarget, PublicAddresses, PublicRecord, RecordSyncState};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Publisher;
use crate::plan::{self, NameState, SkipReason};

/// How a publisher follows the public address.
pub(super) struct PublicAddressTracker {
    /// The address, as it changes.
    changes: watch::Receiver<PublicAddresses>,
    /// The address, and the one before: sources may want that for a moment longer.
    known: [PublicAddresses; 2],
    /// The `target` of the publisher, if that names the public address.
    targets: Vec<AddressTarget>,
    /// Takes the records of a zone that have the address.
    on_records: Box<PublicRecordsCallback>,
    /// The zones that it has taken records of.
    zones: BTreeSet<Name>,
    /// The addresses that were written to records since the last report.
    written: BTreeSet<(Name, IpAddr)>,
}

/// Takes the records of a zone that have the public address.
type PublicRecordsCallback = dyn Fn(&Name, &[PublicRecord]) + Send + Sync;

// === impl Publisher ===

impl<P> Publisher<P> {
    /// Follows the public address. `targets`, if there are any, are published in the place of
    /// addresses that others are not told. `note` hears of the records that have the address.
    pub fn follow_public(
        &mut self,
        changes: watch::Receiver<PublicAddresses>,
        targets: Vec<AddressTarget>,
        on_records: Box<PublicRecordsCallback>,
    ) {
        self.public = Some(PublicAddressTracker {
            changes,
            known: Default::default(),
            targets,
            on_records,
            zones: BTreeSet::new(),
            written: BTreeSet::new(),
        });
        self.refresh_public();
    }

    /// Takes the address as it is now. Says whether the `target` depends on it.
    fn refresh_public(&mut self) -> bool {
        let Some(public) = &mut self.public else {
            return false;
        };
        let now = *public.changes.borrow_and_update();
        public.known = [now, public.known[0]];
        if !public.targets.is_empty() {
            let addresses = resolve_targets(&now, &public.targets);
            self.config.settings.target = Some(plan::SubstituteTarget::Addresses(addresses));
        }
        !public.targets.is_empty()
    }

    /// The address has changed.
    pub(super) fn on_public(&mut self) {
        if self.refresh_public() {
            for zone in &mut self.zones {
                zone.schedule.changed(Instant::now());
            }
        }
    }

    /// Remembers the records with the public address whose values a change has replaced.
    pub(super) fn note_written(&mut self, change: &plan::NameChange) {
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
    pub(super) fn report_public_records(
        &mut self,
        apex: &Name,
        desired: &[&DesiredRecord],
        state: &dyn Fn(&Name) -> RecordSyncState,
    ) {
        let Some(public) = self
            .public
            .as_mut()
            .filter(|it| !it.known.iter().all(PublicAddresses::is_unknown))
        else {
            return;
        };
        let (mut records, written) = (Vec::new(), std::mem::take(&mut public.written));
        for record in desired.iter().filter(|it| it.name.is_within(apex)) {
            let (values, ttl) = plan::published_values(record, &self.config.settings);
            for address in values.iter().filter_map(address) {
                if public.known.iter().any(|it| it.has(address)) {
                    records.push(PublicRecord {
                        name: record.name.clone(),
                        zone: apex.clone(),
                        address,
                        ttl,
                        state: state(&record.name),
                        was_written: written.contains(&(record.name.clone(), address)),
                    });
                }
            }
        }
        public.zones.insert(apex.clone());
        (public.on_records)(apex, &records);
    }
}

// === impl PublicAddress ===

impl PublicAddressTracker {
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
            (self.on_records)(&zone, &[]);
        }
    }
}

impl Drop for PublicAddressTracker {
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
fn resolve_targets(public: &PublicAddresses, targets: &[AddressTarget]) -> Vec<IpAddr> {
    if targets.iter().any(|it| public.resolve(&[*it]).is_empty()) {
        return Vec::new();
    }
    let filled = PublicAddresses {
        v4: public.v4.or(Some(Ipv4Addr::UNSPECIFIED)),
        v6: public.v6.or(Some(Ipv6Addr::UNSPECIFIED)),
        ..*public
    };
    filled.resolve(targets)
}

/// How a record is once its zone has been listed.
pub(super) fn before_changes(plan: &plan::ZonePlan, name: &Name) -> RecordSyncState {
    match plan.skipped.contains_key(name)
        || plan
            .changes
            .binary_search_by(|it| it.name.cmp(name))
            .is_ok()
    {
        true => RecordSyncState::Differs,
        false => RecordSyncState::InSync,
    }
}

/// How a record is after a cycle that has left the names `kept` alone, or has failed.
pub(super) fn after_changes(
    skipped: Option<&BTreeMap<Name, SkipReason>>,
    name: &Name,
) -> RecordSyncState {
    skipped.map_or(RecordSyncState::Failed, |skipped| match skipped.get(name) {
        None => RecordSyncState::InSync,
        Some(skipped) if skipped.state == NameState::Refused => RecordSyncState::Refused,
        Some(_) => RecordSyncState::Differs,
    })
}
