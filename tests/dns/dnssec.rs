//! `dnssec`: signed zones, judged by delv, Unbound, ldns and the tools of BIND.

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
