//! `dnssec`: signed zones, judged by delv, Unbound, ldns and the tools of BIND.

mod answers;
mod cluster;
mod compact;
mod explain;
pub(crate) mod keys;
mod mistakes;
mod pem;
mod pools;
mod rollover;
mod secondaries;
mod site;
mod validators;
