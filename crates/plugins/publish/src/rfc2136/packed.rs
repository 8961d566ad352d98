//! A compact representation of a zone, which is cached between cycles and not used to answer
//! queries.

use portolan_proto::{Class, Message, Name, Rcode, Rrset, RrsetRef, Rtype, Section};
use portolan_zone::{MAX_OCTETS, MAX_RECORDS, TransferError};

use crate::plan::ZoneContent;

/// A compact copy of a zone for the planner. Data is stored only for publishable types and TXT.
#[derive(Debug)]
pub struct PackedZone {
    apex: Name,
    /// The zone's data: owner names in wire form, each followed by its RRset.
    octets: Vec<u8>,
    /// For each RRset, the offsets of its owner, of its records and of its end.
    spans: Vec<[usize; 3]>,
}

/// Builds a `PackedZone` from records in any order.
pub(super) struct PackedZoneBuilder {
    /// The records so far, each stored as a separate RRset.
    records: PackedZone,
    /// The serial of the SOA record that began the transfer.
    serial: Option<[u8; 4]>,
}

impl PackedZone {
    fn new(apex: Name) -> Self {
        Self {
            apex,
            octets: Vec::new(),
            spans: Vec::new(),
        }
    }

    /// Returns the owner name in wire form and the RRset stored at the given offsets in `octets`.
    fn at(&self, [begin, middle, end]: [usize; 3]) -> (&[u8], RrsetRef<'_>) {
        let part = |from, to| self.octets.get(from..to).unwrap_or_default();
        (part(begin, middle), RrsetRef::from_wire(part(middle, end)))
    }

    /// Appends an owner name in wire form, then calls `write` to append its RRset.
    fn push(&mut self, owner: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        let begin = self.octets.len();
        self.octets.extend_from_slice(owner);
        write(&mut self.octets);
        self.spans
            .push([begin, begin + owner.len(), self.octets.len()]);
    }
}

impl ZoneContent for PackedZone {
    fn apex(&self) -> &Name {
        &self.apex
    }

    fn rrsets(&self) -> Box<dyn Iterator<Item = (Name, RrsetRef<'_>)> + '_> {
        Box::new(self.spans.iter().map(|span| {
            let (owner, set) = self.at(*span);
            // The name was valid when it was packed.
            (Name::from_wire(owner).unwrap_or_else(|_| Name::root()), set)
        }))
    }
}

impl PackedZoneBuilder {
    pub(super) fn new(apex: Name) -> Self {
        Self {
            records: PackedZone::new(apex),
            serial: None,
        }
    }

    /// Adds the next message of a transfer. Returns whether it was the last one (RFC 5936 §2.2).
    pub(super) fn add_message(&mut self, message: &Message) -> Result<bool, TransferError> {
        if message.rcode() != Rcode::NOERROR {
            return Err(TransferError::Refused(message.rcode()));
        }
        let mut is_over = None;
        for record in message.records().filter(|it| it.section == Section::Answer) {
            if is_over == Some(true) {
                return Err(TransferError::Malformed(
                    "data follows the final SOA record",
                ));
            }
            if record.class != Class::IN {
                return Err(TransferError::Malformed("a record has the wrong class"));
            }
            let (owner, rdata) = record
                .owner()
                .zip(record.expanded_rdata())
                .ok_or(TransferError::Malformed("a name cannot be read"))?;
            is_over = Some(self.ends(&owner, record.rtype, &rdata)?);
            self.add(&owner, record.rtype, record.ttl, &rdata)?;
        }
        is_over.ok_or(TransferError::Malformed("a message has no answer records"))
    }

    /// Returns the serial of the SOA record that began the transfer.
    pub(super) fn serial(&self) -> Option<u32> {
        self.serial.map(u32::from_be_bytes)
    }

    /// Returns whether this record ends the transfer.
    fn ends(&mut self, owner: &Name, rtype: Rtype, rdata: &[u8]) -> Result<bool, TransferError> {
        let is_soa = rtype == Rtype::SOA && *owner == self.records.apex;
        // RFC 1035 §3.3.13: the serial is the first of five numbers at the end.
        let serial = match rdata.last_chunk::<20>() {
            Some(numbers) if is_soa => numbers.first_chunk().copied(),
            _ => None,
        };
        match (self.serial, serial) {
            (None, None) => Err(TransferError::Malformed("it does not begin with the SOA")),
            (None, serial) => {
                self.serial = serial;
                Ok(false)
            }
            (Some(_), None) => Ok(false),
            (first, last) if first == last => Ok(true),
            _ => Err(TransferError::Malformed(
                "it ends with a different SOA record",
            )),
        }
    }

    pub(super) fn add(
        &mut self,
        owner: &Name,
        rtype: Rtype,
        ttl: u32,
        rdata: &[u8],
    ) -> Result<(), TransferError> {
        if self.records.spans.len() >= MAX_RECORDS || self.records.octets.len() > MAX_OCTETS {
            return Err(TransferError::TooLarge);
        }
        let (is_valid, rdata) = match rtype {
            Rtype::A => (rdata.len() == 4, rdata),
            Rtype::AAAA => (rdata.len() == 16, rdata),
            Rtype::CNAME | Rtype::PTR => (Name::from_wire(rdata).is_ok(), rdata),
            Rtype::TXT => (true, rdata),
            _ => (true, &[][..]),
        };
        if !is_valid {
            return Err(TransferError::Malformed(
                "the data of a record cannot be read",
            ));
        }
        self.records.push(owner.as_wire(), |out| {
            Rrset::write_record(out, rtype, ttl, rdata);
        });
        Ok(())
    }

    /// Builds the zone, dropping duplicates and out-of-zone records.
    pub(super) fn finish(mut self) -> PackedZone {
        let mut spans = std::mem::take(&mut self.records.spans);
        let records = &self.records;
        let key = |span: &[usize; 3]| {
            let (owner, set) = records.at(*span);
            (owner, set.rtype())
        };
        let whole = |span: &[usize; 3]| (key(span), records.at(*span).1.rdata().next());
        spans.retain(|it| Name::from_wire(key(it).0).is_ok_and(|it| it.is_within(&records.apex)));
        spans.sort_unstable_by_key(whole);
        spans.dedup_by_key(|span| whole(span));
        let mut zone = PackedZone::new(records.apex.clone());
        zone.octets.reserve_exact(records.octets.len());
        zone.spans.reserve_exact(spans.len());
        for set in spans.chunk_by(|one, other| key(one) == key(other)) {
            zone.push(key(&set[0]).0, |out| {
                for span in set {
                    out.extend_from_slice(records.at(*span).1.as_wire());
                }
            });
        }
        zone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ModelZone;

    #[test]
    fn records_in_any_order_become_rrsets_of_the_zone() {
        let mut packer = PackedZoneBuilder::new(ModelZone::apex());
        for (name, octet) in [
            ("b.example.org", 2),
            ("a.example.org", 1),
            ("b.example.net", 3),
            ("b.example.org", 1),
            ("b.example.org", 2),
        ] {
            packer
                .add(&name.parse().unwrap(), Rtype::A, 60, &[octet; 4])
                .unwrap();
        }
        assert!(
            packer
                .add(&ModelZone::apex(), Rtype::A, 60, &[1; 5])
                .is_err()
        );
        let zone = packer.finish();
        let sets: Vec<_> = zone
            .rrsets()
            .map(|(name, set)| format!("{name} {}", set.rdata().count()))
            .collect();
        assert_eq!(sets, ["a.example.org. 1", "b.example.org. 2"]);
    }

    #[test]
    fn a_transfer_begins_and_ends_with_the_same_serial() {
        let mut packer = PackedZoneBuilder::new(ModelZone::apex());
        for (rtype, octet, ends) in [
            (Rtype::TXT, 1, None),
            (Rtype::SOA, 1, Some(false)),
            (Rtype::TXT, 1, Some(false)),
            (Rtype::SOA, 2, None),
            (Rtype::SOA, 1, Some(true)),
        ] {
            assert_eq!(
                packer.ends(&ModelZone::apex(), rtype, &[octet; 22]).ok(),
                ends
            );
        }
    }
}
