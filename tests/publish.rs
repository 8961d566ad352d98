//! Names of containers in the zones of BIND, Knot DNS and PowerDNS, and at mocks of the
//! providers that speak HTTP.

mod all;
mod cloudflare;
mod command;
mod concurrent_writer;
mod dry_run;
mod environment;
mod explain;
mod faults;
pub(crate) mod fixture;
mod latency;
pub(crate) mod mock;
mod once;
pub(crate) mod peer;
mod records;
mod setup_errors;
mod soak;
mod takeover;
mod tls;
mod web;
mod webhooks;
