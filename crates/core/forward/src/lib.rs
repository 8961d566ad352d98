//! Forwarding: upstreams, health checks, retries and the cache.
//!
//! ```text
//! InlineForwarder
//!   └── Resolver ── ResponseCache   cached answers (synchronous)
//!          └─────── ForwardStanza   one per `forward` directive, in order
//!                     └── Upstream        health, and one or two transports
//!                           udp           a socket for each query
//!                           stream::tcp   TCP or TLS, many queries on each
//!                           stream::https HTTP/2, many queries on one
//! ```
//!
//! The server uses a [`Resolver`]: [`Resolver::cached`] answers immediately or not at all, and
//! [`Resolver::resolve`] queries upstreams within [`TOTAL_BUDGET`]. A response passes through as
//! the octets that the upstream sent; only its id, TTLs and OPT record are changed.
//!
//! Decisions are pure functions that take the time as an argument: the next upstream to try
//! ([`stanza::policy`]), when to probe an upstream ([`upstream::health`]), and what to cache for
//! how long ([`cache`]). The code around them only does I/O.
//!
//! [`forward_setup`] and [`cache_setup`] parse the two directives.
//!
//! The crate does not listen for clients and does not know local names. It looks at a client only
//! to check the address ranges that a stanza serves.

#![forbid(unsafe_code)]

mod answer;
mod cache;
mod clients;
mod config;
mod context;
mod inline;
mod metrics;
mod problems;
mod question;
mod resolver;
mod sockets;
mod special_use;
mod stanza;
mod upstream;

pub use answer::ForwardAnswer;
pub use answer::ForwardError;
pub use cache::CacheConfig;
pub use cache::CacheHit;
pub use cache::CacheLabels;
pub use cache::CacheStoreConfig;
pub use cache::FlushSelector;
pub use cache::PeekedAnswer;
pub use cache::PrefetchConfig;
pub use cache::ResponseCache;
pub use cache::ServeStaleConfig;
pub use cache::StaleMode;
pub use cache::setup as cache_setup;
pub use clients::AllowFrom;
pub use clients::AllowedClients;
pub use clients::HostInterfaceAddress;
pub use clients::NeighborNetworks;
pub use config::DohMethod;
pub use config::EncryptedTransport;
pub use config::ForwardConfig;
pub use config::HealthCheckConfig;
pub use config::MAX_UPSTREAMS;
pub use config::SelectionPolicy;
pub use config::UpstreamConfig;
pub use config::UpstreamTlsConfig;
pub use context::ForwardContext;
pub use context::MAX_IN_FLIGHT;
pub use inline::InlineForwarder;
pub use inline::InlineOutcome;
pub use inline::InlineRequest;
pub use metrics::ForwardFamilies;
pub use question::Question;
pub use question::Transport;
pub use resolver::ForwardPreview;
pub use resolver::ImmediateAnswer;
pub use resolver::Resolver;
pub use resolver::UnfinishedQuery;
pub use resolver::loops::QueryOrigin;
pub use sockets::SocketBudget;
pub use stanza::ForwardStanza;
pub use stanza::error::StanzaBuildError;
pub use stanza::maintenance::PreviousStanzas;
pub use stanza::maintenance::UnstartedStanza;
pub use stanza::origin::interface_index;
pub use stanza::race::TOTAL_BUDGET;
pub use stanza::setup as forward_setup;
pub use upstream::state::UpstreamStatus;
