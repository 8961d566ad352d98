//! Zones that are signed here (RFC 4034, RFC 4035).
//!
//! A [`Signer`] has the keys of a zone as their times are now. [`Chained`] adds these keys and
//! the NSEC chain to the zone, which takes no cryptography: queries see a change at once.
//! Signatures are made when they are first needed, and kept in a [`SignatureCache`] by what
//! they cover. So a part of an RRset that some client gets is signed once, like a whole one.
//! [`add_signatures`] only reads that cache, and says what is missing. [`Signed`] is a version
//! with all signatures, for secondaries.
//!
//! Times are seconds since 1970, and are arguments.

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
pub use chain::ChainedZone;
pub use inactive::InactiveKey;
pub use key::ZoneKey;
pub use reply::MissingSignatures;
pub use reply::UnsignedRrset;
pub use reply::add_signatures;
pub use signed::SignedZone;
pub use signer::RENEWAL_PERIOD;
pub use signer::SignError;
pub use signer::Signer;
pub use signer::SigningPolicy;
pub use signer::entry_keys;

#[cfg(test)]
mod tests;
