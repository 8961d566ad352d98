//! Names of containers in the zones of BIND, Knot DNS and PowerDNS, and at mocks of the
//! providers that speak HTTP.

mod all;
mod beside;
mod command;
mod environment;
mod explain;
mod faults;
mod latency;
mod mistakes;
pub(crate) mod mock;
mod once;
pub(crate) mod peer;
mod records;
pub(crate) mod site;
mod soak;
mod tls;
mod web;
