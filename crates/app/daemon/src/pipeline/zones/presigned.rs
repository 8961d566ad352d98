//! Reports zones that were signed elsewhere and that resolvers cannot validate.

use std::time::Duration;

use portolan_problems::MAX_PER_KIND;
use portolan_problems::ProblemReporter;
use portolan_proto::Rtype;
use portolan_zone::Zone;
use portolan_zone::is_newer;

use super::problems;
use crate::active_zones::ActiveZones;
use crate::dnssec::now;

/// The interval between signature checks. A timer for their expiry would miss a change of the
/// clock.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps a problem raised for each zone with expired signatures or unusable NSEC3 records, until
/// the future is dropped.
pub(super) async fn report_expiry(zones: ActiveZones) {
    let reporter = ProblemReporter::new();
    loop {
        report(&reporter, &zones, now());
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn report(reporter: &ProblemReporter, zones: &ActiveZones, now: u32) {
    let served = zones.served.current();
    let expired = served.iter().filter_map(|(apex, zone)| {
        let zone = zone.ok()?;
        let mut types = [Rtype::SOA, Rtype::DNSKEY].into_iter();
        let (rtype, time) = types.find_map(|it| Some((it, expired_at(zone, it, now)?)))?;
        let plugin = zones.enclosing(apex)?.plugin;
        Some(problems::signatures_expired(apex, rtype, time, plugin))
    });
    reporter.replace(problems::SIGNATURES_EXPIRED, expired.take(MAX_PER_KIND));
    let unusable = served.iter().filter_map(|(apex, zone)| {
        let error = zone.ok()?.check_nsec3().err()?;
        Some(problems::bad_nsec3(
            apex,
            error,
            zones.enclosing(apex)?.plugin,
        ))
    });
    reporter.replace(problems::BAD_NSEC3, unusable.take(MAX_PER_KIND));
}

/// Returns the latest expiration time of an apex RRset's signatures, if all of them have expired.
fn expired_at(zone: &Zone, rtype: Rtype, now: u32) -> Option<u32> {
    let signatures = zone.rrset(zone.apex(), Rtype::RRSIG)?.rdata();
    let expirations = signatures.filter_map(|rdata| {
        // RFC 4034 §3.1: type covered, algorithm, labels, original TTL, expiration.
        let [high, low, _, _, _, _, _, _, expiration @ ..] = *rdata.first_chunk::<12>()?;
        (Rtype(u16::from_be_bytes([high, low])) == rtype).then_some(u32::from_be_bytes(expiration))
    });
    // RFC 4034 §3.1.5: the times are compared with serial number arithmetic.
    let last = expirations.reduce(|a, b| if is_newer(a, b) { a } else { b })?;
    is_newer(now, last).then_some(last)
}
