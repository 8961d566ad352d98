//! Tests of `dnssec`: signed zones are verified with delv, Unbound, ldns and the BIND tools.

mod answers;
mod cluster;
mod compact;
mod errors;
mod explain;
mod fixture;
pub(crate) mod keys;
mod pem;
mod pools;
mod rollover;
mod secondaries;
mod validators;
