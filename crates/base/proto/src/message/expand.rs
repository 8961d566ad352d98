//! Decompression of RDATA, for copying a record into another message.

use super::{Record, expand_name};
use crate::Rtype;

impl Record<'_> {
    /// Returns the RDATA with its names decompressed, or `None` if a name is malformed.
    pub fn expanded_rdata(&self) -> Option<Vec<u8>> {
        let mut expanded = Vec::with_capacity(self.rdata().len());
        self.expand(&mut expanded, |out, name| out.extend_from_slice(name))?;
        Some(expanded)
    }

    /// Appends the RDATA to `out`, passing each decompressed name to `write_name`. Only the types
    /// of RFC 1035 (and SRV, which early senders compressed) may hold compressed names (RFC 3597
    /// §4); the RDATA of other types is copied as is. Returns `None` if a name is malformed.
    pub(super) fn expand(
        &self,
        out: &mut Vec<u8>,
        mut write_name: impl FnMut(&mut Vec<u8>, &[u8]),
    ) -> Option<()> {
        let rdata = self.rdata();
        let (before, names) = match self.rtype {
            Rtype::CNAME | Rtype::NS | Rtype::PTR | Rtype::DNAME => (0, 1),
            Rtype::MX => (2, 1),
            Rtype::SRV => (6, 1),
            Rtype::SOA => (0, 2),
            _ => (rdata.len(), 0),
        };
        out.extend_from_slice(rdata.get(..before)?);
        let mut at = self.rdata_at + before;
        for _ in 0..names {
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
