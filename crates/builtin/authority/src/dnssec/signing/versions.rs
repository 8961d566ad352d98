//! Builds fully signed zone versions for secondaries. Queries and name changes never wait for this.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_memory::GrowthBudget;
use portolan_metrics::{HeldGauge, HeldGaugeVec};
use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_server::ServedZones;
use portolan_zone::dnssec::SignedZone;
use portolan_zone::{ZoneMap, ZoneUnavailable};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::dnssec::clock::now;
use crate::dnssec::problems;

/// The last signed versions of a block's zones. Like serials, they survive a reload, because one
/// serial must not identify two sets of signatures.
pub(super) struct SignedZoneVersions {
    last: Mutex<BTreeMap<Name, (SignedZone, HeldGauge)>>,
    /// The gauges for the expiry of the signatures.
    expiries: HeldGaugeVec,
}

/// The time after which a zone that did not fit into the memory is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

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
        let mut lacks_memory = false;
        let reporter = ProblemReporter::new();
        loop {
            tokio::select! {
                changed = versions.changed() => if changed.is_err() { return },
                () = sleep(RETRY_INTERVAL), if lacks_memory => {}
            }
            let zones = Arc::clone(&versions.borrow_and_update());
            if std::mem::take(&mut is_first) {
                transferred.publish(Arc::new(withheld(&zones)));
            }
            resize_cache(&zones);
            let this = Arc::clone(&self);
            let within = Arc::clone(&within);
            let stop = stop.clone();
            if let Ok((signed, refusals)) =
                spawn_blocking(move || this.sign(&zones, &within, &stop)).await
            {
                lacks_memory = !refusals.is_empty();
                reporter.replace(problems::CANNOT_SIGN, refusals);
                transferred.publish(Arc::new(signed));
            }
        }
    }

    /// Returns the zones with all their signatures, and the problems of those that do not fit into the
    /// memory. A zone that cannot be signed is withheld, so that secondaries keep their current version.
    fn sign(
        &self,
        zones: &ZoneMap,
        within: &[Name],
        stop: &CancellationToken,
    ) -> (ZoneMap, Vec<Problem>) {
        let mut last = self.last.lock();
        let mut all = withheld(zones);
        last.retain(|apex, _| all.unavailable_reason(apex).is_some());
        let mut refusals = Vec::new();
        for zone in zones.iter().filter_map(|(_, zone)| zone.ok()) {
            let apex = zone.apex();
            if !within.iter().any(|it| apex.is_within(it)) {
                continue;
            }
            let before = last.get(apex).map(|(signed, _)| signed);
            if let Err(error) =
                GrowthBudget::default().spend(SignedZone::added_memory(zone, before))
            {
                // The next attempt has the room of the old signatures, which nobody is sent any more.
                last.remove(apex);
                refusals.push(problems::transfer_too_large(apex, error));
            } else if let Some(signed) =
                SignedZone::new(zone, before, &|| !stop.is_cancelled(), now())
            {
                all.insert(apex.clone(), Ok(Arc::clone(signed.zone())));
                let expiry = self.expiries.hold(&[&apex.to_string()]);
                expiry.gauge().set(signed.expiry().into());
                last.insert(apex.clone(), (signed, expiry));
            }
        }
        (all, refusals)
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
