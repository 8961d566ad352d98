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
//! [`forward_setup`] and [`cache_setup`] parse the two directives. [`apply_choices`] adds the
//! upstreams from the settings, which an [`UpstreamTrial`] tests beforehand.
//!
//! The crate does not listen for clients, and knows only the top-level domains of local names. It
//! looks at a client only to check the address ranges that a stanza serves.

#![forbid(unsafe_code)]

mod answer;
mod cache;
mod choice;
mod clients;
mod config;
mod context;
mod doh_path;
mod inline;
mod metrics;
mod private_zones;
mod problems;
mod query_key;
mod question;
mod resolver;
mod shared_task;
mod single_label;
mod sockets;
mod special_use;
mod stanza;
mod upstream;

pub use answer::{ForwardAnswer, ForwardError};
pub use cache::{
    CacheConfig, CacheFlushSelector, CacheHit, CacheMetricLabels, CacheStoreConfig,
    PeekedCacheAnswer, PrefetchConfig, ResponseCache, ServeStaleConfig, ServeStaleMode,
    setup as cache_setup,
};
pub use choice::{
    ChoiceOverride, PROVIDERS, Provider, ServerList, TIME_SERVERS, UpstreamChoice, UpstreamOrigin,
    UpstreamZone, apply_choices, overriding_line, stanza_for_choice,
};
pub use clients::{AllowFrom, AllowedClients, NeighborNetworks, client_network};
pub use config::{
    DohMethod, EncryptedTransport, ForwardConfig, HealthCheckConfig, MAX_UPSTREAMS, UpstreamConfig,
    UpstreamSelectionPolicy, UpstreamTlsConfig,
};
pub use context::{ForwardContext, MAX_IN_FLIGHT};
pub use doh_path::{DohPath, InvalidDohPath};
pub use inline::{
    InlineForwardOutcome, InlineForwardRequest, InlineOutcomeSink, InlineUdpForwarder,
};
pub use metrics::ForwardMetrics;
pub use private_zones::{
    LONGEST_DEFAULT_PRIVATE_ZONE, is_default_private_zone, is_private_local_name,
};
pub use problems::{LOOP, NO_UPSTREAM};
pub use question::{Question, Transport};
pub use resolver::challenges::ChallengeNames;
pub use resolver::loop_watch::LoopWatch;
pub use resolver::loops::QueryOrigin;
pub use resolver::{ForwardPreview, ImmediateAnswer, Resolver, UnfinishedQuery};
pub use single_label::SINGLE_LABEL_ZONE;
pub use sockets::SocketBudget;
pub use stanza::error::StanzaBuildError;
pub use stanza::maintenance::{PreviousForwardStanzas, UnstartedForwardStanza};
pub use stanza::origin::interface_index;
pub use stanza::race::TOTAL_BUDGET;
pub use stanza::trial::{ServerVerdict, TrialOutcome, UpstreamTrial};
pub use stanza::{ForwardStanza, MAX_INLINE_WAIT, setup as forward_setup};
pub use upstream::state::{UpstreamStatus, UpstreamTransport};
