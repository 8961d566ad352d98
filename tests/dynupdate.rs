//! Tests of `dynupdate`, with real RFC 2136 clients.

pub(crate) mod client;
pub(crate) mod fixture;
