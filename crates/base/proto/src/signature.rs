//! Locating the TSIG record of a message (RFC 8945 §4.2).

use crate::message::read_name;
use crate::query::{RawRecord, skip_name};
use crate::{Class, HEADER_LEN, Name, Rtype};

/// The TSIG record that ends a message.
#[derive(Clone, Debug)]
pub struct TsigRecord<'a> {
    /// The offset of the record. The octets before it are signed.
    pub start: usize,
    /// Name of the key.
    pub key: Name,
    /// The RDATA of the TSIG record.
    pub rdata: &'a [u8],
}

/// The error for a malformed message, or one whose TSIG record is invalid, duplicated or not last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message, or a TSIG record out of place")]
pub struct TsigFormatError;

impl<'a> TsigRecord<'a> {
    /// Finds the TSIG record of a message, if it has one.
    ///
    /// # Errors
    ///
    /// Fails if the message is malformed or violates RFC 8945 §5.1: a TSIG record must be the only
    /// one and the last of the additional section, with class ANY and TTL 0.
    pub fn find(message: &'a [u8]) -> Result<Option<Self>, TsigFormatError> {
        Self::walk(message).ok_or(TsigFormatError)
    }

    /// Scans all records for a TSIG. The outer `None` means that the message is malformed.
    fn walk(message: &'a [u8]) -> Option<Option<Self>> {
        let header = message.first_chunk::<HEADER_LEN>()?;
        let (counts, _) = header.get(4..)?.as_chunks::<2>();
        let [questions, sections @ ..] = counts else {
            return None;
        };
        let mut at = HEADER_LEN;
        for _ in 0..u16::from_be_bytes(*questions) {
            at = skip_name(message, at)? + 4;
        }
        let last = sections.last()?;
        let count: usize = sections
            .iter()
            .map(|count| usize::from(u16::from_be_bytes(*count)))
            .sum();
        for index in 1..=count {
            let record = RawRecord::read(message, at)?;
            if record.rtype == Rtype::TSIG {
                let is_last = index == count && *last != [0, 0] && record.end == message.len();
                // RFC 8945 §4.2. The MAC is computed over these values, so it would not
                // reveal others.
                if record.class != Class::ANY || record.ttl != 0 {
                    return None;
                }
                let found = Self {
                    start: at,
                    key: read_name(message, at)?,
                    rdata: record.rdata,
                };
                return is_last.then_some(Some(found));
            }
            at = record.end;
        }
        Some(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a query for the root with the given additional records.
    fn message(additional: &[&[u8]]) -> Vec<u8> {
        let count = u8::try_from(additional.len()).unwrap();
        let mut message = vec![0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, count, 0, 0, 6, 0, 1];
        message.extend(additional.concat());
        message
    }

    #[test]
    fn a_signature_is_the_last_record() {
        let opt: &[u8] = b"\0\0\x29\x04\xd0\0\0\0\0\0\0";
        let tsig: &[u8] = b"\x01K\0\0\xfa\0\xff\0\0\0\0\0\x02ab";
        let found = |additional: &[&[u8]]| {
            let message = message(additional);
            let found = TsigRecord::find(&message)?;
            Ok(found.map(|found| (found.start, found.key.to_string(), found.rdata.to_vec())))
        };
        assert_eq!(found(&[]), Ok(None));
        assert_eq!(found(&[opt]), Ok(None));
        let expected = (28, "k.".to_owned(), b"ab".to_vec());
        assert_eq!(found(&[opt, tsig]), Ok(Some(expected)));
        assert_eq!(found(&[tsig, opt]), Err(TsigFormatError));
        assert_eq!(found(&[tsig, tsig]), Err(TsigFormatError));
        assert_eq!(found(&[tsig, b"x"]), Err(TsigFormatError));
        assert!(TsigRecord::find(&message(&[tsig])[..30]).is_err());
    }

    #[test]
    fn a_signature_with_another_class_or_ttl_is_malformed() {
        for tsig in [
            b"\0\0\xfa\0\x01\0\0\0\0\0\0",
            b"\0\0\xfa\0\xff\0\0\0\x01\0\0",
        ] {
            assert!(TsigRecord::find(&message(&[tsig])).is_err());
        }
    }

    #[test]
    fn a_signature_outside_the_additional_section_is_rejected() {
        let mut message = message(&[b"\0\0\xfa\0\xff\0\0\0\0\0\0"]);
        message.swap(7, 11);
        assert!(TsigRecord::find(&message).is_err());
    }
}
