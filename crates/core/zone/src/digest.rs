//! Checks the length of digests whose algorithm fixes it.
//!
//! For most types, BIND cannot parse a message that contains a digest of another length. One digest
//! that was cut when it was pasted would therefore stop every transfer of its zone.

use portolan_proto::Rtype;

/// A digest that is shorter or longer than its algorithm requires. The lengths are in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DigestLengthError {
    pub(crate) expected: usize,
    pub(crate) found: usize,
}

/// Checks the digest in the data of a record. Other types and unknown algorithms pass.
pub(crate) fn check(rtype: Rtype, rdata: &[u8]) -> Result<(), DigestLengthError> {
    match lengths(rtype, rdata) {
        Some((expected, found)) if expected != found => Err(DigestLengthError { expected, found }),
        _ => Ok(()),
    }
}

/// Returns whether a record of this type has to be left out if its digest has the wrong length.
///
/// BIND accepts any length in DHCID, TLSA and SMIMEA records. Leaving one out would invalidate the
/// signature of its RRset in a zone that was signed elsewhere.
pub(crate) fn breaks_transfers(rtype: Rtype) -> bool {
    !matches!(rtype.0, 49 | 52 | 53)
}

/// Returns the required and the actual length of the digest in a record, in bytes, or `None` if
/// there is nothing to check.
fn lengths(rtype: Rtype, rdata: &[u8]) -> Option<(usize, usize)> {
    // The lengths are listed by the number of the algorithm, starting with 1.
    let (algorithm, found, lengths): (_, _, &[usize]) = match (rtype.0, rdata) {
        // DS, CDS, TA, DLV: SHA-1, SHA-256, GOST R 34.11-94, SHA-384, GOST R 34.11-2012, SM3.
        (43 | 59 | 32768 | 32769, [_, _, _, algorithm, digest @ ..]) => {
            (algorithm, digest.len(), &[20, 32, 32, 48, 32, 32])
        }
        // SSHFP: SHA-1 (RFC 4255), SHA-256 (RFC 6594).
        (44, [_, algorithm, digest @ ..]) => (algorithm, digest.len(), &[20, 32]),
        // DHCID: SHA-256 (RFC 4701 §3.5).
        (49, [_, _, algorithm, digest @ ..]) => (algorithm, digest.len(), &[32]),
        // NSEC3: SHA-1 (RFC 5155 §3.2).
        (50, [algorithm, _, _, _, salt_length, rest @ ..]) => {
            let length = rest.get(usize::from(*salt_length))?;
            (algorithm, usize::from(*length), &[20])
        }
        // TLSA, SMIMEA: SHA-256, SHA-512 (RFC 6698 §2.1.3).
        (52 | 53, [_, _, algorithm, digest @ ..]) => (algorithm, digest.len(), &[32, 64]),
        // ZONEMD: SHA-384, SHA-512 (RFC 8976 §2.2.4).
        (63, [_, _, _, _, _, algorithm, digest @ ..]) => (algorithm, digest.len(), &[48, 64]),
        _ => return None,
    };
    let expected = lengths.get(usize::from(*algorithm).checked_sub(1)?)?;
    Some((*expected, found))
}
