//! Builds fully signed zone versions for secondaries. Queries and name changes never wait for this.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_metrics::{HeldGauge, HeldGaugeVec};
use portolan_proto::Name;
use portolan_server::ServedZones;
use portolan_zone::dnssec::SignedZone;
use portolan_zone::{ZoneMap, ZoneUnavailable};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use crate::dnssec::clock::now;

/// The last signed versions of a block's zones. Like serials, they survive a reload, because one
/// serial must not identify two sets of signatures.
pub(super) struct SignedZoneVersions {
    last: Mutex<BTreeMap<Name, (SignedZone, HeldGauge)>>,
    /// The gauges for the expiry of the signatures.
    expiries: HeldGaugeVec,
}

impl SignedZoneVersions {
    pub(super) fn new(expiries: HeldGaugeVec) -> Self {
        Self {
            last: Mutex::default(),
            expiries,
        }
    }

    /// Publishes each new zone version to `transferred`, after signing the zones that lie below a
    /// name in `within`.
    pub(super) async fn run(
        self: Arc<Self>,
        within: Arc<[Name]>,
        resize_cache: impl Fn(&ZoneMap),
        mut versions: watch::Receiver<Arc<ZoneMap>>,
        transferred: ServedZones,
        stop: CancellationToken,
    ) {
        let mut is_first = true;
        while versions.changed().await.is_ok() {
            let zones = Arc::clone(&versions.borrow_and_update());
            if std::mem::take(&mut is_first) {
                transferred.publish(Arc::new(withheld(&zones)));
            }
            resize_cache(&zones);
            let this = Arc::clone(&self);
            let within = Arc::clone(&within);
            let stop = stop.clone();
            if let Ok(signed) = spawn_blocking(move || this.sign(&zones, &within, &stop)).await {
                transferred.publish(Arc::new(signed));
            }
        }
    }

    /// Returns the zones with all their signatures. A zone that cannot be signed is withheld, so
    /// that secondaries keep their current version.
    fn sign(&self, zones: &ZoneMap, within: &[Name], stop: &CancellationToken) -> ZoneMap {
        let mut last = self.last.lock();
        let mut all = withheld(zones);
        last.retain(|apex, _| all.unavailable_reason(apex).is_some());
        for zone in zones.iter().filter_map(|(_, zone)| zone.ok()) {
            let apex = zone.apex();
            let before = last.get(apex).map(|(signed, _)| signed);
            if within.iter().any(|it| apex.is_within(it))
                && let Some(signed) = SignedZone::new(zone, before, &|| !stop.is_cancelled(), now())
            {
                all.insert(apex.clone(), Ok(Arc::clone(signed.zone())));
                let expiry = self.expiries.hold(&[&apex.to_string()]);
                expiry.gauge().set(signed.expiry().into());
                last.insert(apex.clone(), (signed, expiry));
            }
        }
        all
    }
}

/// Returns a copy of `zones` in which those that still need signing are marked as not ready.
fn withheld(zones: &ZoneMap) -> ZoneMap {
    let mut all = zones.clone();
    for (apex, zone) in zones.iter() {
        if zone.is_ok_and(|zone| zone.signer().is_some()) {
            all.insert(apex.clone(), Err(ZoneUnavailable::NotReady));
        }
    }
    all
}
