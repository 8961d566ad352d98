//! Writes a zone as a master file (RFC 1035 §5), for storing it on disk.

use std::io;
use std::io::Write;

use portolan_proto::{RrsetRef, Rtype};

use crate::Zone;
use crate::value::{exact_word, format_fields, generic, name};

impl Zone {
    /// Writes all records, one per line and the SOA first, with absolute name, TTL, class, type and
    /// RDATA. RDATA without an unambiguous text form is written in the generic form (RFC 3597 §5).
    ///
    /// # Errors
    ///
    /// Fails if writing to `out` fails.
    pub fn write_text(&self, out: &mut impl Write) -> io::Result<()> {
        let soa = self
            .rrset(self.apex(), Rtype::SOA)
            .map(|soa| (self.apex().clone(), soa));
        // The only SOA is the one at the apex.
        let others = self.rrsets().filter(|(_, set)| set.rtype() != Rtype::SOA);
        for (owner, set) in soa.into_iter().chain(others) {
            let owner = name(owner.as_wire());
            let rtype = set.rtype();
            for (record, rdata) in set.rotated(0).zip(set.rdata()) {
                // RFC 4034 §3: each signature has the TTL of the RRset that it covers.
                let ttl = RrsetRef::from_wire(record).ttl();
                writeln!(out, "{owner} {ttl} IN {}", type_and_rdata(rtype, rdata))?;
            }
        }
        Ok(())
    }
}

/// Formats the type and RDATA of a record.
fn type_and_rdata(rtype: Rtype, rdata: &[u8]) -> String {
    // Types without a common mnemonic, and empty RDATA, use the generic form, which every parser
    // accepts.
    match format_fields(rtype, rdata, exact_word) {
        Some(words) if rtype.mnemonic().is_some() => format!("{rtype} {words}"),
        _ => format!("TYPE{} {}", rtype.0, generic(rdata)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::InputFile;

    fn zone(text: &[u8]) -> Zone {
        let source = InputFile {
            name: "db".into(),
            octets: text.to_vec(),
        };
        let apex = "example.org".parse().unwrap();
        Zone::read(&apex, source, &mut |_, _| Err(String::new()))
            .unwrap()
            .zone
    }

    #[test]
    fn each_signature_keeps_its_own_ttl() {
        let zone = zone(
            b"@ 60 SOA a b 1 2 3 4 5\n\
              @ 60 RRSIG SOA 15 2 60 20300101000000 20200101000000 7 @ AQID\n\
              @ 900 RRSIG NS 15 2 900 20300101000000 20200101000000 7 @ AQID\n",
        );
        let mut written = Vec::new();
        zone.write_text(&mut written).unwrap();
        assert_eq!(self::zone(&written).digest(), zone.digest());
    }

    #[test]
    fn a_written_zone_reads_back_unchanged() {
        let text = "$TTL 60\n@ SOA Ns a\\.b 1 2 3 4 5\n@ NS ns\nx 7 MX 10 Mail\n\\;a\\@\\032 A 192.0.2.1\n\
                    *.b AAAA 2001:db8::1\nt TXT \"a\\\"b\\\\\" \"\" \\200\nt CAA 0 issue \"x\"\n\
                    s HTTPS 1 . alpn=h2\nl LOC 1 2 3 N 4 5 6 E 7m\nh HINFO a b\nu TYPE65280 \\# 0\n\
                    d DS 1 13 2 abcdef\nd NS ns\ni NAPTR 1 2 \"u\" \"\" \"!a!b!\" .\n";
        let zone = zone(text.as_bytes());
        let mut written = Vec::new();
        zone.write_text(&mut written).unwrap();
        let again = self::zone(&written);
        let written = String::from_utf8(written).unwrap();
        assert_eq!(again.digest(), zone.digest(), "{written}");
        assert_eq!(again.soa(), zone.soa());
        assert!(
            written.contains("\nx.example.org. 7 IN MX 10 Mail.example.org.\n"),
            "{written}"
        );
        assert!(
            written.contains("\nt.example.org. 60 IN TXT \"a\\\"b\\\\\" \"\" \"\\200\"\n"),
            "{written}"
        );
    }
}
