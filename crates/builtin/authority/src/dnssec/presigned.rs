//! Zones that were signed elsewhere: refuses to sign them again, and reports those that resolvers
//! cannot validate.

use std::time::Duration;

use anyhow::bail;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_problems::{MAX_PER_KIND, ProblemReporter};
use portolan_proto::Rtype;
use portolan_zone::{Zone, is_newer};

use super::clock::now;
use super::problems;
use super::setup::DnssecSettings;
use crate::active_zones::ActiveZones;
use crate::directive_zones::{DirectiveZones, SerialSource};

/// The interval between signature checks. A timer for their expiry would miss a change of the
/// clock.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The error text for a zone that cannot be signed because it already contains signatures or NSEC3
/// parameters.
pub(super) const PRESIGNED: &str = "is already signed: serve it without its RRSIG and NSEC3PARAM records, or leave it out of \
     'dnssec'";

/// Fails if the block would sign a zone file that is already signed.
pub(crate) fn refuse_to_sign(
    dnssec: &Located<DnssecSettings>,
    provided: &[DirectiveZones],
) -> anyhow::Result<()> {
    // A zone sent by a primary must not keep this server from starting.
    for provided in provided
        .iter()
        .filter(|provided| provided.serial_source != SerialSource::Primary)
    {
        for (apex, zone) in provided.zones.borrow().iter() {
            if dnssec.covers(apex) && zone.is_ok_and(|zone| zone.is_presigned()) {
                bail!(
                    "{}: the zone {apex} {PRESIGNED}",
                    ConfigLocation::directive("dnssec", dnssec)
                );
            }
        }
    }
    Ok(())
}

/// Keeps a problem raised for each zone with expired signatures or unusable NSEC3 records, until
/// the future is dropped.
pub(crate) async fn report_expiry(zones: ActiveZones) {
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
        let (rtype, time) = [Rtype::SOA, Rtype::DNSKEY]
            .into_iter()
            .find_map(|rtype| Some((rtype, expired_at(zone, rtype, now)?)))?;
        let active = zones.enclosing(apex)?;
        Some(problems::signatures_expired(apex, rtype, time, &active))
    });
    reporter.replace(problems::SIGNATURES_EXPIRED, expired.take(MAX_PER_KIND));
    let unusable = served.iter().filter_map(|(apex, zone)| {
        let error = zone.ok()?.check_nsec3().err()?;
        let active = zones.enclosing(apex)?;
        Some(problems::bad_nsec3(apex, error, &active))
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
