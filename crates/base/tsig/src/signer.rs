//! Signing responses.

use portolan_proto::Name;

use crate::record::{TsigRdata, digest_mac, max_record_len};
use crate::{FUDGE, TsigAlgorithm, TsigKey};

/// A signer for the responses to one verified request, using that request's key.
#[derive(Clone, Debug)]
pub struct TsigSigner {
    key: TsigKey,
    /// The algorithm of the request.
    algorithm: TsigAlgorithm,
    /// The previous MAC, initially that of the request.
    mac: Vec<u8>,
    /// Whether the first response has been signed.
    has_begun: bool,
}

impl TsigSigner {
    /// Creates a signer for the responses to a request with the given MAC.
    pub(crate) fn new(key: TsigKey, algorithm: TsigAlgorithm, mac: &[u8]) -> Self {
        Self {
            key,
            algorithm,
            mac: mac.to_vec(),
            has_begun: false,
        }
    }

    /// Returns the name of the key that the request was signed with.
    pub fn key(&self) -> &Name {
        self.key.name()
    }

    /// Returns the maximum number of octets that signing adds to a message.
    pub fn max_overhead(&self) -> usize {
        max_record_len(self.key.name(), self.algorithm)
    }

    /// Signs the next response message. `now` is the Unix time in seconds.
    pub fn sign(&mut self, message: &mut Vec<u8>, now: u64) {
        let id = message.first_chunk().copied().unwrap_or_default();
        let tsig = TsigRdata {
            algorithm: Name::root(),
            time: now,
            fudge: FUDGE,
            mac: &[],
            original_id: u16::from_be_bytes(id),
            error: 0,
            other: &[],
        };
        self.append(tsig, message);
    }

    /// Fills in the algorithm and MAC of `tsig` and appends it to the message.
    pub(crate) fn append(&mut self, tsig: TsigRdata<'_>, message: &mut Vec<u8>) {
        let tsig = TsigRdata {
            algorithm: self.algorithm.to_name(),
            ..tsig
        };
        let mut context = self.key.begin(self.algorithm);
        digest_mac(&self.mac, &mut context);
        context.update(message);
        if self.has_begun {
            // RFC 8945 §5.3.1
            context.update(&tsig.timers());
        } else {
            context.update(&tsig.variables(self.key.name()));
        }
        self.has_begun = true;
        self.mac = context.sign().as_ref().to_vec();
        let signed = TsigRdata {
            mac: &self.mac,
            ..tsig
        };
        signed.append(self.key.name(), message);
    }
}
