//! Online DNSSEC signing of zones (RFC 4034, RFC 4035).
//!
//! A [`ZoneSigner`] holds the keys of a zone in their current timing state. [`NsecChainedZone`] adds these
//! keys and the NSEC chain to the zone. This needs no cryptography, so queries see a change at
//! once. Signatures are created on first use and stored in a [`SignatureCache`], keyed by the data
//! that they cover. A subset of an RRset that is sent to some client is therefore signed once, like
//! a whole RRset. [`add_signatures`] only reads that cache and reports the missing signatures.
//! [`SignedZone`] is a version with all signatures, for secondaries.
//!
//! Times are passed as arguments, in seconds since the Unix epoch.

mod cache;
mod canonical;
pub(crate) mod chain;
mod inactive;
mod key;
mod key_file;
pub(crate) mod nsec;
mod pem;
pub(crate) mod reply;
mod signed;
pub(crate) mod signer;
mod timing;

pub use cache::SignatureCache;
pub use chain::NsecChainedZone;
pub use inactive::InactiveKeyDiagnostic;
pub use key::ZoneKey;
pub use reply::{MissingSignatures, UnsignedRrset, add_signatures};
pub use signed::SignedZone;
pub use signer::{RENEWAL_PERIOD, SignError, SigningPolicy, ZoneSigner, entry_keys};

#[cfg(test)]
mod tests;
