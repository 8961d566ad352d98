//! Signed requests of our own, and their responses.

use portolan_proto::Flags;
use portolan_proto::Rcode;
use portolan_proto::Signature;
use ring::hmac;

use crate::Algorithm;
use crate::FUDGE;
use crate::Key;
use crate::key::is_equal;
use crate::record::Tsig;
use crate::record::change_count;
use crate::record::digest_mac;
use crate::refusal::Error;

/// A request that was signed, and what verifies the messages that answer it.
#[derive(Clone, Debug)]
pub struct Exchange {
    /// The key.
    key: Key,
    /// What is signed next: the signature before, and messages without one since.
    context: hmac::Context,
    /// Messages without a signature since the last one.
    unsigned: u32,
    /// Whether there was a response.
    has_begun: bool,
}

/// Why a response is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unverified {
    /// There is no signature where one has to be.
    #[error("the response is not signed")]
    Unsigned,
    /// The signature is not that of this message and key.
    #[error("the response is signed with a different key, or was modified in transit")]
    Signature,
    /// The clocks differ.
    #[error("the clocks differ by more than 5 minutes")]
    Time,
    /// The server does not know the key.
    #[error("the server does not know the key {0} with this algorithm")]
    UnknownKey(String),
    /// The server has another secret for the key.
    #[error("the server has a different secret for the key {0}")]
    OtherSecret(String),
}

// === impl Exchange ===

impl Exchange {
    /// Signs a request. `now` is in seconds since 1970.
    pub fn begin(key: &Key, message: &mut Vec<u8>, now: u64) -> Self {
        let algorithm = key.algorithm();
        let id = message.first_chunk().copied().unwrap_or_default();
        let unsigned = Tsig {
            algorithm: algorithm.to_name(),
            time: now,
            fudge: FUDGE,
            mac: &[],
            original_id: u16::from_be_bytes(id),
            error: 0,
            other: &[],
        };
        let mut context = key.begin(algorithm);
        context.update(message);
        context.update(&unsigned.variables(key.name()));
        let mac = context.sign();
        let signed = Tsig {
            mac: mac.as_ref(),
            ..unsigned
        };
        signed.append(key.name(), message);
        Self {
            key: key.clone(),
            context: Self::after(key, mac.as_ref()),
            unsigned: 0,
            has_begun: false,
        }
    }

    /// What is signed behind a signature.
    fn after(key: &Key, mac: &[u8]) -> hmac::Context {
        let mut context = key.begin(key.algorithm());
        digest_mac(mac, &mut context);
        context
    }

    /// Verifies the next message that answers the request, and takes the signature out of
    /// it. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// See [`Unverified`]. Nothing of the message is to be used then.
    pub fn verify(&mut self, message: &mut Vec<u8>, now: u64) -> Result<(), Unverified> {
        let found = Signature::find(message).map_err(|_| Unverified::Signature)?;
        let Some(found) = found else {
            // RFC 8945 §5.3.1: of the messages between, 99 may be without.
            if !self.has_begun || self.unsigned == MOST_UNSIGNED {
                return Err(Unverified::Unsigned);
            }
            self.unsigned += 1;
            self.context.update(message);
            return Ok(());
        };
        let tsig = Tsig::read(found.rdata).ok_or(Unverified::Signature)?;
        self.refused(message, tsig.error)?;
        let is_own = found.key == *self.key.name()
            && Algorithm::of(&tsig.algorithm) == Some(self.key.algorithm());
        let mut context = self.context.clone();
        tsig.digest_message(message, found.start, &mut context);
        if self.has_begun {
            context.update(&tsig.timers());
        } else {
            context.update(&tsig.variables(&found.key));
        }
        if !is_own || !is_equal(context.sign().as_ref(), tsig.mac) {
            return Err(Unverified::Signature);
        }
        if tsig.error == Error::Time as u16 || now.abs_diff(tsig.time) > u64::from(FUDGE) {
            return Err(Unverified::Time);
        }
        self.context = Self::after(&self.key, tsig.mac);
        self.has_begun = true;
        self.unsigned = 0;
        let (start, id) = (found.start, tsig.original_id);
        message.truncate(start);
        change_count(message, |count| count.wrapping_sub(1));
        if let Some(octets) = message.first_chunk_mut() {
            *octets = id.to_be_bytes();
        }
        Ok(())
    }

    /// Whether the last message was signed, as that of a transfer has to be (RFC 8945
    /// §5.3.1).
    pub fn is_complete(&self) -> bool {
        self.has_begun && self.unsigned == 0
    }

    /// What a server says that refuses the signature. It cannot sign that (RFC 8945
    /// §5.3.2), so it is believed no more than any failure is.
    fn refused(&self, message: &[u8], error: u16) -> Result<(), Unverified> {
        let flags = message.get(2..).and_then(<[u8]>::first_chunk);
        let flags = Flags(flags.map_or(0, |octets| u16::from_be_bytes(*octets)));
        let name = || self.key.name().to_string();
        match error {
            _ if flags.rcode() != Rcode::NOTAUTH => Ok(()),
            error if error == Error::Key as u16 => Err(Unverified::UnknownKey(name())),
            error if error == Error::Signature as u16 => Err(Unverified::OtherSecret(name())),
            _ => Ok(()),
        }
    }
}

/// Messages without a signature that may follow one another.
const MOST_UNSIGNED: u32 = 99;

#[cfg(test)]
mod tests;
