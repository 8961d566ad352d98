//! The `transfer` directive: zones for secondaries (RFC 5936, RFC 1995).

mod limiter;
mod rules;
mod sending;

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_proto::Name;
use portolan_proto::Rcode;
use portolan_proto::Rtype;
use portolan_zone::JournalSet;
use portolan_zone::TransferContent;
use portolan_zone::Zone;
use portolan_zone::is_newer;
use prometheus::IntCounterVec;

use crate::DnsRequest;
use crate::ServedZones;

pub use limiter::TransferLimiter;
pub use rules::TransferClient;
pub use rules::TransferRule;
pub(crate) use sending::OutgoingTransfer;

/// Hands the zones of a block over.
pub struct TransferHandler {
    /// The zones.
    pub zones: ServedZones,
    /// What they were before.
    pub journals: Arc<ArcSwap<JournalSet>>,
    /// The zones within these are never sent as changes: a client may have other records with the
    /// same serial, from another server.
    pub always_axfr: Vec<Name>,
    /// Who gets them.
    pub rules: Vec<TransferRule>,
    /// How many transfers there are at a time.
    pub limiter: Arc<TransferLimiter>,
    /// `portolan_transfers_total`: zone, direction, kind, result.
    pub count: IntCounterVec,
}

/// What somebody gets who asks for a zone.
#[derive(Debug)]
pub(crate) enum TransferDecision {
    /// Nothing but a code.
    Denied(Rcode),
    /// A zone, or what is new of it.
    Granted(TransferGrant),
}

/// A zone for somebody who may have it.
#[derive(Debug)]
pub(crate) struct TransferGrant {
    /// Its apex.
    pub(crate) apex: Name,
    /// What is sent of it.
    pub(crate) content: TransferContent,
    /// How that is called.
    pub(crate) kind: &'static str,
}

// === impl Transfers ===

impl TransferHandler {
    /// Decides about a question for a zone. `key` is what it was signed with, `serial`
    /// that of the copy that the client has.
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
        if !rules::is_allowed(&self.rules, &apex, request.client.ip(), key) {
            if zones.zone(&apex).is_some() {
                self.count(&apex, requested_kind, "refused");
            }
            return TransferDecision::Denied(Rcode::REFUSED);
        }
        let Some(zone) = zones.zone(&apex) else {
            // RFC 5936 §2.2.1 has NOTAUTH for a zone that is not here. As any other question
            // about it, it is refused, so that nobody learns which zones there are.
            return TransferDecision::Denied(match zones.unavailable_reason(&apex) {
                Some(_) => Rcode::SERVFAIL,
                None => Rcode::REFUSED,
            });
        };
        let (content, kind) = match (is_axfr, request.transport.carries_transfers()) {
            // RFC 5936 §4.2
            (true, false) => return TransferDecision::Denied(Rcode::REFUSED),
            (true, true) => (TransferContent::Full(Arc::clone(zone)), requested_kind),
            // RFC 1995 §2: what does not fit a datagram is asked for again, over TCP.
            (false, false) => (TransferContent::Soa(Arc::clone(zone)), "soa"),
            (false, true) => self.changes(zone, serial),
        };
        let apex = zone.apex().clone();
        TransferDecision::Granted(TransferGrant {
            apex,
            content,
            kind,
        })
    }

    /// What is new for a client that has a version of a zone.
    fn changes(&self, zone: &Arc<Zone>, serial: Option<u32>) -> (TransferContent, &'static str) {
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
        // The journal may be a moment behind. Its version will do: the next one has its own NOTIFY.
        let journal = journals.get(zone.apex());
        let journal = journal.filter(|it| {
            Arc::ptr_eq(it.zone(), zone) || is_newer(zone.soa().serial, it.zone().soa().serial)
        });
        match journal.and_then(|it| Some((it.zone(), it.since(serial)?))) {
            Some((last, steps)) => (
                TransferContent::Incremental(Arc::clone(last), steps),
                "ixfr",
            ),
            None => (TransferContent::Full(current), "axfr"),
        }
    }

    /// Counts a transfer that has ended.
    pub(crate) fn count(&self, apex: &Name, kind: &str, result: &str) {
        let labels = [&apex.to_string(), "out", kind, result];
        self.count.with_label_values(&labels).inc();
    }
}

impl fmt::Debug for TransferHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transfers")
            .field("rules", &self.rules)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use portolan_zone::{InputFile, ZoneMap};
    use prometheus::Opts;

    use super::*;

    #[test]
    fn a_lagging_journal_gives_the_changes_up_to_its_version() {
        let transfers = with_journal();

        let (TransferContent::Incremental(last, steps), "ixfr") =
            transfers.changes(&version(3), Some(1))
        else {
            panic!("no changes are sent");
        };

        assert_eq!((last.soa().serial, steps.len()), (2, 1));
        // Another zone with the journal's serial may have other records.
        assert_eq!(transfers.changes(&version(2), Some(1)).1, "axfr");
    }

    /// Transfers whose journal has the versions 1 and 2.
    fn with_journal() -> TransferHandler {
        let (mut zones, mut journals) = (ZoneMap::default(), JournalSet::default());
        for zone in [version(1), version(2)] {
            zones.insert(zone.apex().clone(), Ok(zone));
            journals.update(&zones);
        }
        TransferHandler {
            zones: ServedZones::default(),
            journals: Arc::new(ArcSwap::from_pointee(journals)),
            always_axfr: Vec::new(),
            rules: Vec::new(),
            limiter: Arc::default(),
            count: IntCounterVec::new(Opts::new("transfers", "Transfers."), &[]).unwrap(),
        }
    }

    /// A zone with nothing but a SOA.
    fn version(serial: u32) -> Arc<Zone> {
        let (name, octets) = (
            "db".into(),
            format!("@ 60 SOA a b {serial} 2 3 4 5\n").into_bytes(),
        );
        let apex = "example.org".parse().unwrap();
        let loaded = Zone::read(&apex, InputFile { name, octets }, &mut |_, _| {
            Err(String::new())
        });
        Arc::new(loaded.unwrap().zone)
    }
}
