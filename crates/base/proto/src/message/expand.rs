//! Decompression of RDATA, for copying a record into another message.

use super::layout::RdataLayout;
use super::{Record, expand_name};

impl Record<'_> {
    /// Returns the RDATA with its names decompressed, or `None` if a name is malformed.
    pub fn expanded_rdata(&self) -> Option<Vec<u8>> {
        let mut expanded = Vec::with_capacity(self.rdata().len());
        self.expand(&mut expanded, |out, name| out.extend_from_slice(name))?;
        Some(expanded)
    }

    /// Appends the RDATA to `out`, passing each decompressed name to `write_name`. Returns `None` if
    /// a name is malformed.
    pub(super) fn expand(
        &self,
        out: &mut Vec<u8>,
        mut write_name: impl FnMut(&mut Vec<u8>, &[u8]),
    ) -> Option<()> {
        let rdata = self.rdata();
        let layout = RdataLayout::new(self.rtype, rdata.len());
        out.extend_from_slice(rdata.get(..layout.before)?);
        let mut at = self.rdata_at + layout.before;
        for _ in 0..layout.names {
            write_name(out, &expand_name(self.message, at)?);
            at = crate::query::skip_name(self.message, at)?;
        }
        out.extend_from_slice(self.message.get(at..self.end)?);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use crate::Message;

    #[test]
    fn the_names_of_the_obsolete_mail_types_are_expanded() {
        // MD, MF, MB, MG, MR and MINFO.
        for (rtype, names) in [(3, 1), (4, 1), (7, 1), (8, 1), (9, 1), (14, 2)] {
            let mut wire = b"\0\x01\x80\0\0\x01\0\x01\0\0\0\0\x01a\0\0\xff\0\x01".to_vec();
            wire.extend_from_slice(&[0xc0, 12, 0, rtype, 0, 1, 0, 0, 0, 60, 0, 2 * names]);
            wire.extend_from_slice(&b"\xc0\x0c".repeat(names.into()));

            let message = Message::parse(wire).unwrap();

            let rdata = message.records().next().unwrap().expanded_rdata().unwrap();
            assert_eq!(rdata, b"\x01a\0".repeat(names.into()), "type {rtype}");
        }
    }

    #[test]
    fn compressed_names_are_expanded() {
        // `a.` MX 10 a., with the exchange compressed; SOA with two pointers.
        let mut wire = b"\0\x01\x80\0\0\x01\0\x01\0\x01\0\0\x01a\0\0\x0f\0\x01".to_vec();
        wire.extend_from_slice(b"\xc0\x0c\0\x0f\0\x01\0\0\0\x3c\0\x04\0\x0a\xc0\x0c");
        wire.extend_from_slice(b"\xc0\x0c\0\x06\0\x01\0\0\0\x3c\0\x18\xc0\x0c\xc0\x0c");
        wire.extend_from_slice(&[7; 20]);
        let message = Message::parse(wire).unwrap();
        let data: Vec<_> = message
            .records()
            .map(|r| r.expanded_rdata().unwrap())
            .collect();
        assert_eq!(data[0], b"\0\x0a\x01a\0");
        assert_eq!(data[1], [b"\x01a\0\x01a\0".as_slice(), &[7; 20]].concat());
    }
}
