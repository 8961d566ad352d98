//! Authentication of DNS messages with a shared secret (TSIG, RFC 8945).
//!
//! A server passes each request to [`TsigKeyring::verify`] and signs its responses with the
//! returned [`TsigSigner`]. A client starts an [`TsigExchange`] by signing its request, and uses it
//! to verify the responses. Both work on wire-form messages and take the time as an argument.

#![forbid(unsafe_code)]

mod algorithm;
mod exchange;
mod key;
pub mod key_file;
mod keys;
mod record;
mod refusal;
mod signer;

pub use algorithm::{TsigAlgorithm, UnknownAlgorithmError};
pub use exchange::{TsigExchange, TsigVerifyError};
pub use key::TsigKey;
pub use keys::TsigKeyring;
pub use refusal::RejectedTsigRequest;
pub use signer::TsigSigner;

/// The allowed clock difference in seconds (RFC 8945 §10).
pub const FUDGE: u16 = 300;
