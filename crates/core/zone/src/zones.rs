//! A set of zones that are served together.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_proto::{DecodedReply, Name, Qname, Rcode, ReplyRecord, Rtype, Section};

use crate::zone::to_record;
use crate::{LookupOutcome, SimpleZoneLookup, Zone, ZoneAnswer, ZoneQuery, ZoneUnavailable};

/// A set of zones, by apex. Cloning is cheap, so an update can work on a copy while the original is
/// being served.
#[derive(Clone, Debug, Default)]
pub struct ZoneMap {
    /// Each zone, or the reason why it is unavailable.
    by_apex: BTreeMap<Name, Result<Arc<Zone>, ZoneUnavailable>>,
    /// For each zone whose latest version was rejected, the error that caused it.
    load_errors: BTreeMap<Name, String>,
    /// The SOA serial written in each zone's file, which may be lower than the serial that is
    /// served.
    file_serials: BTreeMap<Name, u32>,
}

impl ZoneMap {
    /// Inserts or replaces the zone `apex`.
    pub fn insert(&mut self, apex: Name, zone: Result<Arc<Zone>, ZoneUnavailable>) {
        self.by_apex.insert(apex, zone);
    }

    /// Adds the zones of `others` whose apex is not in this set.
    pub fn join(&mut self, others: &Self) {
        for (apex, zone) in &others.by_apex {
            let own = self.by_apex.entry(apex.clone());
            own.or_insert_with(|| zone.clone());
        }
    }

    /// Records the error that caused the latest version of a zone to be rejected.
    pub fn set_load_error(&mut self, apex: Name, error: String) {
        self.load_errors.insert(apex, error);
    }

    /// Returns the error that caused the latest version of a zone to be rejected, if any.
    pub fn load_error(&self, apex: &Name) -> Option<&str> {
        self.load_errors.get(apex).map(String::as_str)
    }

    /// Records the serial that is written in the file of a zone.
    pub fn set_file_serial(&mut self, apex: Name, serial: u32) {
        self.file_serials.insert(apex, serial);
    }

    /// Returns the serial that is written in the file of a zone, if it has a file.
    pub fn file_serial(&self, apex: &Name) -> Option<u32> {
        self.file_serials.get(apex).copied()
    }

    /// Removes the zone `apex`.
    pub fn remove(&mut self, apex: &Name) {
        self.by_apex.remove(apex);
    }

    /// Returns the zone `apex`, or `None` if it is unknown or unavailable.
    pub fn zone(&self, apex: &Name) -> Option<&Arc<Zone>> {
        self.by_apex.get(apex)?.as_ref().ok()
    }

    /// Returns the reason why the zone `apex` is unavailable, or `None` if it is available or
    /// unknown.
    pub fn unavailable_reason(&self, apex: &Name) -> Option<ZoneUnavailable> {
        self.by_apex.get(apex)?.as_ref().err().copied()
    }

    /// Returns each apex with its zone, or with the reason why the zone is unavailable.
    pub fn iter(&self) -> impl Iterator<Item = (&Name, Result<&Arc<Zone>, ZoneUnavailable>)> {
        self.by_apex
            .iter()
            .map(|(apex, zone)| (apex, zone.as_ref().map_err(|reason| *reason)))
    }

    /// Returns the apex of the closest zone that contains `name`.
    pub fn apex_of(&self, name: &Name) -> Option<&Name> {
        self.at_or_above(name.as_wire()).map(|(apex, _)| apex)
    }

    /// Answers a query from the closest zone, following CNAMEs from one zone into another. Returns
    /// `None` if no zone contains the name.
    pub fn answer(&self, qname: &Name, qtype: Rtype, dnssec_ok: bool) -> Option<ZoneAnswer> {
        let mut name = qname.clone();
        let mut before: Option<DecodedReply> = None;
        let mut unsigned = Vec::new();
        for _ in 0..MAX_ZONE_HOPS {
            let Some((apex, zone)) = self.closest(&name, qtype) else {
                let reply = before?;
                let outcome = LookupOutcome::Outside { target: name };
                return Some(ZoneAnswer {
                    reply,
                    outcome,
                    unsigned,
                });
            };
            let zone = match zone {
                Ok(zone) => zone,
                Err(reason) => return Some(servfail(LookupOutcome::Absent(*reason))),
            };
            let has_closer_zone = |name: &Name| {
                let closest = self.closest(name, qtype);
                closest.is_some_and(|(closest, _)| closest != apex)
            };
            let question = ZoneQuery {
                qname: &name,
                qtype,
                dnssec_ok,
                has_closer_zone: &has_closer_zone,
            };
            let ZoneAnswer {
                reply,
                mut outcome,
                unsigned: more,
            } = zone.answer(question)?;
            if unsigned.is_empty() {
                unsigned = more;
            } else {
                unsigned.extend(more);
            }
            if outcome == LookupOutcome::Loop {
                return Some(servfail(outcome));
            }
            if let (Some(_), LookupOutcome::Denied { passes }) = (&before, &mut outcome) {
                // The queried name itself has an answer, its CNAME, so the query must not fall
                // through.
                *passes = false;
            }
            let reply = match before.take() {
                Some(mut before) => {
                    // RFC 6604 §3: the code is that of the last name.
                    before.rcode = reply.rcode;
                    before.records.extend(reply.records);
                    before
                }
                None => reply,
            };
            let LookupOutcome::Outside { target } = outcome else {
                return Some(ZoneAnswer {
                    reply,
                    outcome,
                    unsigned,
                });
            };
            name = target;
            before = Some(reply);
        }
        Some(servfail(LookupOutcome::Loop))
    }

    /// Finds the records that [`answer`](Self::answer) would return, if they are one unsigned RRset
    /// or one unsigned denial.
    #[inline]
    pub fn simple_answer(
        &self,
        qname: &Qname,
        qtype: Rtype,
        dnssec_ok: bool,
    ) -> SimpleZoneLookup<'_> {
        let answer = match self.at_or_above(qname.as_wire()) {
            None => return SimpleZoneLookup::Outside,
            Some((_, Ok(zone))) => zone.simple_answer(qname.as_wire(), qtype, dnssec_ok),
            Some((_, Err(_))) => None,
        };
        answer.unwrap_or(SimpleZoneLookup::Complex)
    }

    /// Returns the NS records of the zone that a name is in, for the authority section.
    pub fn name_servers(&self, name: &Name) -> impl Iterator<Item = ReplyRecord> {
        let found = self
            .at_or_above(name.as_wire())
            .and_then(|(apex, zone)| Some((apex, zone.as_ref().ok()?.rrset(apex, Rtype::NS)?)));
        found.into_iter().flat_map(|(apex, set)| {
            set.rotated(0)
                .filter_map(|record| to_record(Section::Authority, apex, record))
        })
    }

    /// Returns the zone that answers for a name and type. The DS records of an apex come from the
    /// parent zone, if it is in the set (RFC 4035 §3.1.4.1).
    fn closest(
        &self,
        name: &Name,
        qtype: Rtype,
    ) -> Option<(&Name, &Result<Arc<Zone>, ZoneUnavailable>)> {
        let closest = self.at_or_above(name.as_wire())?;
        if qtype == Rtype::DS && closest.0 == name {
            return name
                .parent()
                .and_then(|above| self.at_or_above(above.as_wire()))
                .or(Some(closest));
        }
        Some(closest)
    }

    /// Returns the zone with the longest apex at or above a lower-case name in wire form.
    #[inline]
    fn at_or_above(&self, mut name: &[u8]) -> Option<(&Name, &Result<Arc<Zone>, ZoneUnavailable>)> {
        loop {
            if let Some(found) = self.by_apex.get_key_value(name) {
                return Some(found);
            }
            name = name.get(1 + usize::from(*name.first()?)..)?;
        }
    }
}

fn servfail(outcome: LookupOutcome) -> ZoneAnswer {
    let reply = DecodedReply {
        rcode: Rcode::SERVFAIL,
        ..DecodedReply::default()
    };
    ZoneAnswer {
        reply,
        outcome,
        unsigned: Vec::new(),
    }
}

/// The maximum number of zones that the CNAME chain of one query may pass through.
const MAX_ZONE_HOPS: usize = 8;

#[cfg(test)]
mod tests {
    use portolan_proto::{ExtendedDnsError, Flags};

    use super::*;
    use crate::InputFile;

    /// Builds zones from pairs of apex and records, adding a SOA to each.
    fn zones(files: &[(&str, &str)]) -> ZoneMap {
        let mut zones = ZoneMap::default();
        for (apex, text) in files {
            let apex: Name = apex.parse().unwrap();
            let source = InputFile {
                name: "db".into(),
                octets: format!("$TTL 60\n@ SOA a b 1 2 3 4 5\n{text}").into_bytes(),
            };
            let loaded = Zone::read(&apex, source, &mut |_, _| Err(String::new())).unwrap();
            zones.insert(apex, Ok(Arc::new(loaded.zone)));
        }
        zones
    }

    /// Answers a query and formats the response code, the outcome, and the owner and type of each
    /// record.
    fn query(zones: &ZoneMap, name: &str, qtype: Rtype) -> String {
        let Some(ZoneAnswer { reply, outcome, .. }) =
            zones.answer(&name.parse().unwrap(), qtype, false)
        else {
            return "nothing".to_owned();
        };
        let records: String = reply
            .records
            .iter()
            .map(|record| format!(" {}{}", record.owner, record.rtype))
            .collect();
        let authority = if reply.flags.has(Flags::AUTHORITATIVE) {
            "aa "
        } else {
            ""
        };
        format!("{authority}{} {outcome:?}{records}", reply.rcode)
    }

    #[test]
    fn the_closest_zone_answers() {
        let zones = zones(&[
            (
                "org",
                "*.example A 192.0.2.1\nto CNAME www.lab.example.org.\nout CNAME a.net.\n",
            ),
            (
                "lab.example.org",
                "www A 192.0.2.2\nback CNAME x.example.org.\ngone CNAME nobody.org.\n",
            ),
        ]);
        for (name, qtype, expected) in [
            (
                "x.example.org",
                Rtype::A,
                "aa NOERROR Found x.example.org.A",
            ),
            (
                "www.lab.example.org",
                Rtype::A,
                "aa NOERROR Found www.lab.example.org.A",
            ),
            (
                "to.org",
                Rtype::A,
                "aa NOERROR Found to.org.CNAME www.lab.example.org.A",
            ),
            (
                "back.lab.example.org",
                Rtype::A,
                "aa NOERROR Found back.lab.example.org.CNAME x.example.org.A",
            ),
            (
                "gone.lab.example.org",
                Rtype::A,
                "aa NXDOMAIN Denied { passes: false } gone.lab.example.org.CNAME org.SOA",
            ),
            (
                "out.org",
                Rtype::A,
                "aa NOERROR Outside { target: a.net. } out.org.CNAME",
            ),
            // The DS records of an apex come from the parent zone.
            (
                "lab.example.org",
                Rtype::DS,
                "aa NOERROR Denied { passes: false } org.SOA",
            ),
            (
                "org",
                Rtype::DS,
                "aa NOERROR Denied { passes: true } org.SOA",
            ),
            ("example.com", Rtype::A, "nothing"),
        ] {
            assert_eq!(query(&zones, name, qtype), expected, "{name} {qtype}");
        }
    }

    #[test]
    fn a_cname_loop_across_zones_fails() {
        let zones = zones(&[("a", "@ CNAME b.\n"), ("b", "@ CNAME a.\n")]);
        assert_eq!(query(&zones, "a", Rtype::A), "SERVFAIL Loop");
    }

    #[test]
    fn an_unavailable_zone_fails_without_affecting_others() {
        let mut zones = zones(&[("org", "to CNAME www.example.org.\nwww A 192.0.2.1\n")]);
        let apex: Name = "example.org".parse().unwrap();
        zones.insert(apex.clone(), Err(ZoneUnavailable::NotReady));
        assert_eq!(
            query(&zones, "www.example.org", Rtype::A),
            "SERVFAIL Absent(NotReady)"
        );
        assert_eq!(
            query(&zones, "to.org", Rtype::A),
            "SERVFAIL Absent(NotReady)"
        );
        assert_eq!(
            query(&zones, "www.org", Rtype::A),
            "aa NOERROR Found www.org.A"
        );
        assert_eq!(
            ExtendedDnsError::from(ZoneUnavailable::Expired),
            ExtendedDnsError(24)
        );
        zones.remove(&apex);
        assert!(query(&zones, "www.example.org", Rtype::A).starts_with("aa NXDOMAIN"));
    }
}
