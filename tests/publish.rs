//! Names of containers in the zones of BIND, Knot DNS and PowerDNS, and at mocks of the
//! providers that speak HTTP.

mod all;
mod beside;
mod cloudflare;
mod command;
mod dry_run;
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
mod takeover;
mod tls;
mod web;
mod webhooks;
