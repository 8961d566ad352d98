//! Outgoing zone transfers (RFC 5936, RFC 1995).

mod history;
mod limiter;
mod sending;

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use arc_swap::ArcSwap;
pub use history::TransferHistory;
pub use limiter::TransferLimiter;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_runtime::clock::wrapping_seconds;
use portolan_zone::{TransferContent, Zone, ZoneJournalSet, is_newer};
use prometheus::IntCounterVec;
pub(crate) use sending::OutgoingTransfer;

use crate::{DnsRequest, ServedZones};

/// The number of seconds for which one refusal is logged. Anyone can ask for a transfer.
const REFUSAL_LOG_PERIOD: u32 = 10;

/// The handler of outgoing zone transfers for one server block.
pub struct TransferHandler {
    /// The zones that can be transferred.
    pub zones: ServedZones,
    /// The change history of the zones, for IXFR.
    pub journals: Arc<ArcSwap<ZoneJournalSet>>,
    /// The clients that have been sent a whole zone.
    pub history: Arc<TransferHistory>,
    /// Zones at or below these names are always sent in full (AXFR), because a client may have
    /// received different records with the same serial from another server.
    pub always_axfr: Vec<Name>,
    /// Decides whether a zone may be transferred to a client address with a TSIG key.
    pub is_allowed: Box<TransferAccessCheck>,
    /// The limit on concurrent transfers.
    pub limiter: Arc<TransferLimiter>,
    /// `portolan_transfers_total`: zone, direction, kind, result.
    pub count: IntCounterVec,
}

type TransferAccessCheck = dyn Fn(&Name, IpAddr, Option<&Name>) -> bool + Send + Sync;

/// The decision on a zone transfer request.
#[derive(Debug)]
pub(crate) enum TransferDecision {
    /// The request is rejected with this response code.
    Denied(Rcode),
    /// The client gets the zone or its changes.
    Granted(TransferGrant),
}

/// An approved zone transfer, with the content to send.
#[derive(Debug)]
pub(crate) struct TransferGrant {
    pub(crate) apex: Name,
    pub(crate) content: TransferContent,
    /// The value of the `kind` metric label: `axfr`, `ixfr` or `soa`.
    pub(crate) kind: &'static str,
}

impl TransferHandler {
    /// Decides on a transfer request. `key` is the TSIG key that it was signed with, and `serial`
    /// is that of the client's copy.
    pub(crate) fn decide(
        &self,
        request: &DnsRequest<'_>,
        key: Option<&Name>,
        serial: Option<u32>,
    ) -> TransferDecision {
        let apex = request.query.qname.to_name();
        let zones = Arc::clone(&self.zones.versions().borrow());
        let is_axfr = request.query.qtype == Rtype::AXFR;
        let requested_kind = if is_axfr { "axfr" } else { "ixfr" };
        if !(self.is_allowed)(&apex, request.client.ip(), key) {
            if zones.zone(&apex).is_some() {
                self.count(&apex, requested_kind, "refused");
                log_refusal(&apex, request.client.ip(), key);
            }
            return TransferDecision::Denied(Rcode::REFUSED);
        }
        let Some(zone) = zones.zone(&apex) else {
            // RFC 5936 §2.2.1 specifies NOTAUTH for a zone that is not served. It is refused
            // instead, like any other query for it, so that clients cannot discover which zones
            // exist.
            return TransferDecision::Denied(match zones.unavailable_reason(&apex) {
                Some(_) => Rcode::SERVFAIL,
                None => Rcode::REFUSED,
            });
        };
        let (content, kind) = match (is_axfr, request.transport.carries_transfers()) {
            // RFC 5936 §4.2
            (true, false) => return TransferDecision::Denied(Rcode::REFUSED),
            (true, true) => (TransferContent::Full(Arc::clone(zone)), requested_kind),
            // RFC 1995 §2: send only the SOA, so that the client retries over TCP.
            (false, false) => (TransferContent::Soa(Arc::clone(zone)), "soa"),
            (false, true) => self.changes(zone, request.client.ip(), serial),
        };
        TransferDecision::Granted(TransferGrant {
            apex: zone.apex().clone(),
            content,
            kind,
        })
    }

    /// Returns the content and kind of the IXFR response for a client that has version `serial`:
    /// the changes, only the SOA, or the whole zone.
    fn changes(
        &self,
        zone: &Arc<Zone>,
        client: IpAddr,
        serial: Option<u32>,
    ) -> (TransferContent, &'static str) {
        let current = Arc::clone(zone);
        let Some(serial) = serial else {
            return (TransferContent::Full(current), "axfr");
        };
        if !is_newer(zone.soa().serial, serial) {
            return (TransferContent::Soa(current), "soa");
        }
        if self.always_axfr.iter().any(|it| zone.apex().is_within(it)) {
            return (TransferContent::Full(current), "axfr");
        }
        let journals = self.journals.load();
        let journal = journals
            .get(zone.apex())
            .filter(|journal| {
                // The journal may lag slightly. Its version is good enough, because the next one
                // has its own NOTIFY.
                Arc::ptr_eq(journal.zone(), zone)
                    || is_newer(zone.soa().serial, journal.zone().soa().serial)
            })
            .filter(|journal| {
                // The client may have that serial from an earlier process, with other records.
                journal.first_serial() != serial || self.history.has_received(zone.apex(), client)
            });
        match journal.and_then(|it| Some((it.zone(), it.since(serial)?))) {
            Some((last, steps)) => (
                TransferContent::Incremental(Arc::clone(last), steps),
                "ixfr",
            ),
            None => (TransferContent::Full(current), "axfr"),
        }
    }

    /// Counts a finished or refused transfer in the metrics.
    pub(crate) fn count(&self, apex: &Name, kind: &str, result: &str) {
        let labels = [&apex.to_string(), "out", kind, result];
        self.count.with_label_values(&labels).inc();
    }
}

fn log_refusal(zone: &Name, client: IpAddr, key: Option<&Name>) {
    static LOGGED_PERIOD: AtomicU32 = AtomicU32::new(0);
    let period = wrapping_seconds() / REFUSAL_LOG_PERIOD;
    if LOGGED_PERIOD.swap(period, Ordering::Relaxed) != period {
        let key = key.map(tracing::field::display);
        let hint = "If this client is a secondary, add it and its key to 'to' in transfer.";
        tracing::warn!(plugin = "transfer", %zone, %client, key, hint, "transfer refused");
    }
}

impl fmt::Debug for TransferHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransferHandler").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use portolan_zone::{InputFile, ZoneMap};
    use prometheus::Opts;

    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn changes_to_the_first_version_go_only_to_clients_that_have_it_from_this_process() {
        let transfers = with_journal();
        let kind = || transfers.changes(&version(3), CLIENT, Some(1)).1;
        assert_eq!(kind(), "axfr");
        transfers.history.add_receiver(version(1).apex(), CLIENT);
        assert_eq!(kind(), "ixfr");
    }

    #[test]
    fn a_lagging_journal_gives_the_changes_up_to_its_version() {
        let transfers = with_journal();
        transfers.history.add_receiver(version(1).apex(), CLIENT);

        let (TransferContent::Incremental(last, steps), "ixfr") =
            transfers.changes(&version(3), CLIENT, Some(1))
        else {
            panic!("no changes are sent");
        };

        assert_eq!((last.soa().serial, steps.len()), (2, 1));
        // Another zone with the journal's serial may have other records.
        assert_eq!(transfers.changes(&version(2), CLIENT, Some(1)).1, "axfr");
    }

    /// Returns a handler whose journal contains versions 1 and 2.
    fn with_journal() -> TransferHandler {
        let mut zones = ZoneMap::default();
        let mut journals = ZoneJournalSet::default();
        for zone in [version(1), version(2)] {
            zones.insert(zone.apex().clone(), Ok(zone));
            journals.update(&zones);
        }
        TransferHandler {
            zones: ServedZones::default(),
            journals: Arc::new(ArcSwap::from_pointee(journals)),
            history: Arc::default(),
            always_axfr: Vec::new(),
            is_allowed: Box::new(|_, _, _| false),
            limiter: Arc::default(),
            count: IntCounterVec::new(Opts::new("transfers", "Transfers."), &[]).unwrap(),
        }
    }

    /// Returns a zone that contains only an SOA record with this serial.
    fn version(serial: u32) -> Arc<Zone> {
        let file = InputFile {
            name: "db".into(),
            octets: format!("@ 60 SOA a b {serial} 2 3 4 5\n").into_bytes(),
        };
        let apex = "example.org".parse().unwrap();
        let loaded = Zone::read(&apex, file, &mut |_, _| Err(String::new()));
        Arc::new(loaded.unwrap().zone)
    }
}
