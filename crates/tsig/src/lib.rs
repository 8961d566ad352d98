//! Signed DNS messages (TSIG, RFC 8945): who asks is known by a shared secret.
//!
//! A server gives what it receives to [`Keys::verify`] and signs what it answers with the
//! [`Signer`] that it gets. A client begins an [`Exchange`] by signing its request, and
//! has it verify the answers. Both work on octets and are told the time.

#![forbid(unsafe_code)]

mod algorithm;
mod clock;
mod exchange;
mod key;
mod keys;
mod record;
mod refusal;
mod signer;

pub use algorithm::Algorithm;
pub use algorithm::UnknownAlgorithm;
pub use clock::unix_seconds;
pub use exchange::Exchange;
pub use exchange::Unverified;
pub use key::Key;
pub use keys::Keys;
pub use refusal::Refusal;
pub use signer::Signer;

/// Seconds that two clocks may differ by (RFC 8945 §10).
pub const FUDGE: u16 = 300;
