//! TSIG: verifies signed queries and signs their responses (RFC 8945).

pub mod setup;

use std::sync::Arc;

use portolan_proto::{Flags, HEADER_LEN, Name, Opcode, Query, Rtype};
use portolan_runtime::clock::unix_time;
use portolan_tsig::{RejectedTsigRequest, TsigKeyring, TsigSigner};

use self::setup::{TsigDirective, TsigRequirement};

/// The TSIG keys of a server block, and the messages that it requires to be signed. A block without
/// a policy ignores signatures.
#[derive(Debug)]
pub struct TsigPolicy {
    /// The accepted keys, which are those of all server blocks.
    pub keys: Arc<TsigKeyring>,
    /// The zones that the policy applies to, and the messages that must be signed.
    pub settings: TsigDirective,
}

/// The TSIG signer for the response to a signed query, with the response's size limit.
#[derive(Debug)]
pub(crate) struct TsigResponseSigner {
    signer: TsigSigner,
    /// The maximum size of the signed response, in octets.
    limit: usize,
}

/// The reason why a message fails the TSIG policy.
#[derive(Debug)]
pub(crate) enum TsigRejection {
    /// The message must be signed but is not.
    Missing,
    /// The signature is invalid.
    Refused(Box<RejectedTsigRequest>),
}

impl TsigPolicy {
    /// Verifies a message and returns the signer for its response, or `None` if the response is not
    /// to be signed.
    pub(crate) fn verify(
        &self,
        query: &Query<'_>,
        message: &[u8],
        limit: usize,
    ) -> Result<Option<TsigResponseSigner>, TsigRejection> {
        if !self.covers(query) {
            return Ok(None);
        }
        let signer = self.keys.verify(message, unix_time().as_secs());
        match signer.map_err(TsigRejection::Refused)? {
            Some(signer) => Ok(Some(TsigResponseSigner::new(signer, limit))),
            None if self.requires(query) => Err(TsigRejection::Missing),
            None => Ok(None),
        }
    }

    /// Returns whether the policy requires `query` to be signed.
    pub(crate) fn requires(&self, query: &Query<'_>) -> bool {
        let TsigDirective {
            require,
            require_opcode,
            ..
        } = &self.settings;
        self.covers(query)
            && (require.applies_to(&query.qtype)
                || require_opcode.applies_to(&query.flags.opcode()))
    }

    fn covers(&self, query: &Query<'_>) -> bool {
        self.settings
            .zones
            .iter()
            .any(|zone| query.qname.is_within(zone))
    }

    /// Returns whether any ordinary query has to be signed, as opposed to transfers only.
    pub(crate) fn restricts_queries(&self) -> bool {
        let is_ordinary = |qtype: &Rtype| !matches!(*qtype, Rtype::AXFR | Rtype::IXFR);
        let has_ordinary_type = match &self.settings.require {
            TsigRequirement::All => true,
            TsigRequirement::Only(types) => types.iter().any(is_ordinary),
        };
        has_ordinary_type || self.settings.require_opcode.applies_to(&Opcode::QUERY)
    }
}

impl TsigResponseSigner {
    /// Creates a signer for a response of at most `limit` bytes.
    pub(crate) fn new(signer: TsigSigner, limit: usize) -> Self {
        Self { signer, limit }
    }

    /// Returns the name of the key.
    pub(crate) fn key(&self) -> &Name {
        self.signer.key()
    }

    /// Returns the number of octets that a message must leave free for the signature.
    pub(crate) fn room(&self) -> usize {
        self.signer.max_overhead()
    }

    /// Signs a response, or the next message of a transfer. A message with no room for the
    /// signature is truncated first.
    pub(crate) fn sign(&mut self, message: &mut Vec<u8>) {
        if message.len() + self.signer.max_overhead() > self.limit {
            truncate_to_question(message);
        }
        self.signer.sign(message, unix_time().as_secs());
    }
}

/// Truncates a response to its question and sets TC, so that the client retries over TCP (RFC 8945
/// §5.3).
fn truncate_to_question(message: &mut Vec<u8>) {
    let question = message.get(HEADER_LEN..).unwrap_or_default();
    let mut end = 0;
    while let Some(length @ 1..) = question.get(end) {
        end += 1 + usize::from(*length);
    }
    message.truncate(HEADER_LEN + end + 1 + 4);
    if let Some([_, _, f0, f1, _, _, counts @ ..]) = message.first_chunk_mut::<HEADER_LEN>() {
        let flags = u16::from_be_bytes([*f0, *f1]) | Flags::TRUNCATED;
        // The response code becomes NOERROR (RFC 8945 §5.3).
        [*f0, *f1] = (flags & !0x0f).to_be_bytes();
        *counts = [0; 6];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_without_room_for_a_signature_is_truncated() {
        let mut message =
            b"\0\x07\x85\x83\0\x01\0\x02\0\x03\0\x01\x01a\x02bc\0\0\x01\0\x01rest".to_vec();
        truncate_to_question(&mut message);
        let expected = b"\0\x07\x87\x80\0\x01\0\0\0\0\0\0\x01a\x02bc\0\0\x01\0\x01";
        assert_eq!(message, expected);
    }
}
