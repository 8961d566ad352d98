//! Tracks the public address, both as the `target` and in the records that contain it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use portolan_proto::{Name, Rdata};
use portolan_table::DesiredRecord;
use portolan_targets::{AddressTarget, PublicAddressRecord, PublicAddresses, RecordSyncState};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Publisher;
use crate::plan::{
    NamePublishStatusKind, NameSkipReason, {self},
};

/// A publisher's subscription to the public address, and the state needed to report the records
/// that contain it.
pub(super) struct PublicAddressTracker {
    changes: watch::Receiver<PublicAddresses>,
    /// The host's current and previous public addresses. Sources may briefly still want the
    /// previous ones published.
    known: [PublicAddresses; 2],
    /// The callback that receives the records of a zone that contain the host's public address.
    on_records: Box<PublicRecordsCallback>,
    /// The zones that have been reported to `on_records`.
    zones: BTreeSet<Name>,
    /// The names and public addresses that were written to the provider since the last call of
    /// `on_records`.
    written: BTreeSet<(Name, IpAddr)>,
}

/// A callback that receives the records of a zone that contain the public address.
type PublicRecordsCallback = dyn Fn(&Name, &[PublicAddressRecord]) + Send + Sync;

impl<P> Publisher<P> {
    /// Makes the publisher follow the public address. `on_records` receives the records that
    /// contain the address.
    pub fn follow_public(
        &mut self,
        changes: watch::Receiver<PublicAddresses>,
        on_records: Box<PublicRecordsCallback>,
    ) {
        self.public = Some(PublicAddressTracker {
            changes,
            known: Default::default(),
            on_records,
            zones: BTreeSet::new(),
            written: BTreeSet::new(),
        });
        self.refresh_public();
    }

    /// Reads the host's current public address. Returns whether the publisher's `target` setting
    /// depends on it.
    fn refresh_public(&mut self) -> bool {
        let Some(public) = &mut self.public else {
            return false;
        };
        let now = *public.changes.borrow_and_update();
        public.known = [now, public.known[0]];
        if !self.config.public_targets.is_empty() {
            let addresses = resolve_targets(&now, &self.config.public_targets);
            self.config.plan.target = Some(plan::SubstituteTarget::Addresses(addresses));
        }
        !self.config.public_targets.is_empty()
    }

    /// Handles a change of the public address.
    pub(super) fn on_public(&mut self) {
        if self.refresh_public() {
            for zone in &mut self.zones {
                zone.schedule.changed(Instant::now());
            }
        }
    }

    /// Remembers the records to which `change` has written the host's public address, for the next
    /// report.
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

    /// Reports the state of those records of a zone that contain the public address.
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
        let mut records = Vec::new();
        let written = std::mem::take(&mut public.written);
        for record in desired.iter().filter(|it| it.name.is_within(apex)) {
            let (values, ttl) = plan::published_values(record, &self.config.plan);
            for address in values.iter().filter_map(address) {
                if public.known.iter().any(|it| it.has(address)) {
                    records.push(PublicAddressRecord {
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

impl PublicAddressTracker {
    /// Waits until the public address changes, or forever if it is not tracked. Cancel safe.
    pub(super) async fn changed(public: &mut Option<Self>) {
        if let Some(public) = public
            && public.changes.changed().await.is_ok()
        {
            return;
        }
        std::future::pending::<()>().await;
    }

    /// Reports that this publisher no longer maintains any record with the public address.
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

/// Resolves `targets` to addresses. Returns an empty list while any of them has no address.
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

/// Returns the sync state of a record with the public address after its zone has been listed, but
/// before changes are applied.
pub(super) fn before_changes(plan: &plan::ZoneChangePlan, name: &Name) -> RecordSyncState {
    if plan.skipped.contains_key(name)
        || plan
            .changes
            .binary_search_by(|it| it.name.cmp(name))
            .is_ok()
    {
        RecordSyncState::Differs
    } else {
        RecordSyncState::InSync
    }
}

/// Returns the sync state of a record with the public address after a cycle. `skipped` is `None` if
/// the cycle failed.
pub(super) fn after_changes(
    skipped: Option<&BTreeMap<Name, NameSkipReason>>,
    name: &Name,
) -> RecordSyncState {
    skipped.map_or(RecordSyncState::Failed, |skipped| match skipped.get(name) {
        None => RecordSyncState::InSync,
        Some(skipped) if skipped.state == NamePublishStatusKind::Refused => {
            RecordSyncState::Refused
        }
        Some(_) => RecordSyncState::Differs,
    })
}
