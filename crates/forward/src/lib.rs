//! Upstreams, health, retry and cache.
//!
//! ```text
//! Lane ── Resolver ── Cache       what is known already (sync, no wait)
//!             └────── Forward     one stanza each, in order
//!                        └── Upstream       health, and one transport or two
//!                              udp          a socket for each query
//!                              stream::tcp  TCP or TLS, many queries on each
//!                              stream::https  HTTP/2, many queries on one
//! ```
//!
//! The server sees a [`Resolver`]: [`Resolver::cached`] answers at once or not
//! at all, [`Resolver::resolve`] asks upstreams within [`TOTAL_BUDGET`]. A
//! response passes through as the octets the upstream sent; only its id, TTLs
//! and OPT are ours.
//!
//! Decisions are pure and take the time as an argument: which upstream to ask
//! next ([`stanza::policy`]), when an upstream is probed
//! ([`upstream::health`]), what is cached and for how long ([`cache`]). The
//! shells around them do I/O only.
//!
//! The crate does not listen, does not know local names, and does not look at
//! who asks beyond the address ranges a stanza serves.

#![forbid(unsafe_code)]

mod answer;
mod cache;
mod clients;
mod config;
mod context;
mod lane;
mod metrics;
mod problems;
mod question;
mod resolver;
mod sockets;
mod special_use;
mod stanza;
mod upstream;

pub use answer::Answer;
pub use answer::Failure;
pub use cache::Cache;
pub use cache::CacheConfig;
pub use cache::CacheLabels;
pub use cache::Kept;
pub use cache::Names;
pub use cache::Peeked;
pub use cache::Prefetch;
pub use cache::ServeStale;
pub use cache::StaleMode;
pub use cache::StoreConfig;
pub use clients::Clients;
pub use clients::Neighbors;
pub use clients::OwnAddress;
pub use config::Config;
pub use config::DohMethod;
pub use config::EncryptedTransport;
pub use config::HealthCheck;
pub use config::MAX_UPSTREAMS;
pub use config::Policy;
pub use config::TlsConfig;
pub use config::UpstreamConfig;
pub use context::Context;
pub use context::MAX_IN_FLIGHT;
pub use lane::Arrival;
pub use lane::Asks;
pub use lane::Lane;
pub use metrics::Families;
pub use question::Question;
pub use question::Transport;
pub use resolver::Known;
pub use resolver::Outlook;
pub use resolver::Resolver;
pub use resolver::Unfinished;
pub use resolver::loops::Asker;
pub use sockets::SocketRoom;
pub use stanza::Forward;
pub use stanza::error::BuildError;
pub use stanza::race::TOTAL_BUDGET;
pub use stanza::upkeep::{Predecessors, Unstarted};
pub use upstream::state::UpstreamState;
