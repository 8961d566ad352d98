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

pub use algorithm::TsigAlgorithm;
pub use algorithm::UnknownAlgorithm;
pub use clock::unix_seconds;
pub use exchange::TsigExchange;
pub use exchange::TsigVerifyError;
pub use key::TsigKey;
pub use keys::TsigKeyring;
pub use refusal::RejectedRequest;
pub use signer::TsigSigner;

/// Seconds that two clocks may differ by (RFC 8945 §10).
pub const FUDGE: u16 = 300;
