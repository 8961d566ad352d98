//! Decides which serial a zone is served with after its files have changed. No I/O happens here.

use portolan_proto::Rtype;
use portolan_zone::{SoaSerialAllocator, Zone, is_newer};

/// The content digest and serial of a served zone.
#[derive(Clone, Copy, Debug)]
pub(super) struct ZoneFileVersion {
    digest: u64,
    serials: SoaSerialAllocator,
}

/// The effect of reloading a zone's files on the served version.
#[derive(Debug)]
pub(super) enum ZoneReloadOutcome {
    /// The zone is unchanged.
    Unchanged,
    /// The zone is served with the serial of its file.
    Accepted(Zone),
    /// The serial in the file has not increased, so the zone is served with a higher one.
    Raised(Zone),
}

impl ZoneFileVersion {
    /// Creates the initial version of a zone whose content has `digest`.
    pub(super) fn first(zone: &Zone, digest: u64) -> Self {
        Self {
            digest,
            serials: SoaSerialAllocator::new(zone.soa().serial, digest),
        }
    }

    /// Compares a reloaded zone with the served version, and decides its serial.
    pub(super) fn change(&mut self, zone: Zone, digest: u64) -> ZoneReloadOutcome {
        let served = self.serials.serial();
        let written = zone.soa().serial;
        let is_same = std::mem::replace(&mut self.digest, digest) == digest;
        // Changing the serial would invalidate the signature of the SOA.
        let is_signed = zone.rrset(zone.apex(), Rtype::RRSIG).is_some();
        let keeps_serial = served == written || (!is_signed && !is_newer(written, served));
        if is_same && keeps_serial {
            return ZoneReloadOutcome::Unchanged;
        }
        if is_same || is_signed {
            *self = Self::first(&zone, digest);
            return ZoneReloadOutcome::Accepted(zone);
        }
        let serial = self.serials.change(digest, written);
        if serial == written {
            ZoneReloadOutcome::Accepted(zone)
        } else {
            ZoneReloadOutcome::Raised(zone.with_serial(serial))
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_zone::InputFile;

    use super::*;

    /// Builds a zone with the given serial and address, and returns it with its digest.
    fn zone(serial: u32, address: u8, more: &str) -> (Zone, u64) {
        let text =
            format!("$TTL 9\n@ SOA a b {serial} 2 3 4 5\n@ NS a\na A 192.0.2.{address}\n{more}");
        let source = InputFile {
            name: "db".into(),
            octets: text.into_bytes(),
        };
        let apex = "example.org".parse().unwrap();
        let loaded = Zone::read(&apex, source, &mut |_, _| Err(String::new())).unwrap();
        let digest = loaded.zone.digest();
        (loaded.zone, digest)
    }

    /// Applies each pair of serial and address, and returns the served serial and the kind of each
    /// result.
    fn changes(first: (u32, u8), then: &[(u32, u8)], more: &str) -> Vec<(u32, &'static str)> {
        let (first, digest) = zone(first.0, first.1, more);
        let mut version = ZoneFileVersion::first(&first, digest);
        let changes = then.iter().map(|(serial, address)| {
            let (zone, digest) = zone(*serial, *address, more);
            match version.change(zone, digest) {
                ZoneReloadOutcome::Unchanged => (0, "none"),
                ZoneReloadOutcome::Accepted(zone) => (zone.soa().serial, "taken"),
                ZoneReloadOutcome::Raised(zone) => (zone.soa().serial, "raised"),
            }
        });
        changes.collect()
    }

    #[test]
    fn changes_are_detected_by_content_and_the_serial_never_decreases() {
        let then = [(7, 1), (7, 2), (7, 2), (8, 2), (9, 2), (10, 3), (3, 1)];
        let expected = [
            (0, "none"),
            (8, "raised"),
            (0, "none"),
            // The file has caught up.
            (0, "none"),
            (9, "taken"),
            (10, "taken"),
            (11, "raised"),
        ];
        assert_eq!(changes((7, 1), &then, ""), expected);
    }

    #[test]
    fn a_zone_that_was_signed_elsewhere_keeps_its_serial() {
        let signature = "@ RRSIG SOA 13 2 9 20300101000000 20200101000000 1 @ AAAA\n";
        let then = [(7, 1), (7, 2), (3, 2)];
        let expected = [(0, "none"), (7, "taken"), (3, "taken")];
        assert_eq!(changes((7, 1), &then, signature), expected);
    }
}
