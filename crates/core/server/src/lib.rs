//! The DNS server: listeners, stages and limits, from a received query to its response.
//!
//! | module | job |
//! |---|---|
//! | `listen` | sockets, transports and client limits, with the directives that configure them |
//! | `block` | server blocks, and the selection of the block for a query |
//! | `fast` | the fast path, for simple queries |
//! | `pipeline` | the general path: query filters, stages and response filters |
//! | `plugin` | the traits that directives in other crates implement |
//! | `rules` | indexes that find the rules for a name and a client |
//! | `local`, `zones` | answers from the record table and from zones |
//! | `trace` | a query run without side effects, to explain its answer |
//!
//! A query is first handled inline, on the thread or task that read it, which is enough for local
//! names and cache hits. A query that needs an upstream becomes a `PendingQuery` and finishes on
//! the query runtime, subject to a concurrency limit. So does a query for a name that a source may
//! still be loading ([`SourceStartupProgress`]).

#![forbid(unsafe_code)]

mod block;
mod clock;
mod fast;
mod host_name;
mod listen;
mod local;
mod metrics;
mod pipeline;
mod plugin;
mod rules;
mod server;
#[cfg(test)]
mod testing;
mod trace;
mod zones;

pub use block::failed_names::{FailedDomain, FailedNameLog};
pub use block::id::ServerBlockId;
pub use block::private_names::{PrivateClients, setup as allow_private};
pub use block::refused_clients::RefusedClientLog;
pub use block::routing::ListenerRouting;
pub use block::startup::SourceStartupProgress;
pub use block::tsig::{TsigPolicy, setup as tsig};
pub use block::view::{ViewConditions, setup as view};
pub use block::{RuntimeServerBlock, ServerBlockComponents, ServerBlockTelemetry, cancel};
pub use host_name::host_name;
pub use listen::address::{BindError, ListenAddr};
pub use listen::discovery::{DesignatedResolver, ResolverDiscoveryStage};
pub use listen::https::setup as https;
pub use listen::inherited::InheritedSockets;
pub use listen::limits::ClientLimits;
pub use listen::proxyproto::setup as proxyproto;
pub use listen::quic::setup as quic;
pub use listen::responder::QueryBatchResponder;
pub use listen::rrl::{RateLimiter, setup as rrl};
pub use listen::settings::ListenerSettings;
pub use listen::{bind, multisocket, timeouts, tls};
pub use local::forwarded::ForwardedZones;
pub use local::networks::{ClientNetworks, HostNetworks};
pub use local::rotation::RoundRobinCounters;
pub use local::rules::PassReason;
pub use local::{LayerOrigin, LocalRecordLayer};
pub use metrics::totals::QueryTotals;
pub use metrics::{ServerBlockMetrics, ServerMetrics};
pub use pipeline::answerer::Answerer;
pub use pipeline::public_aliases::PublicAlias;
pub use plugin::event::{
    BlockReason, ErrorLog, LookupLog, QueryEvent, QueryLog, Transport, UnlistedCause,
};
pub use plugin::exclusion::{QueryExclusion, QueryExclusions};
pub use plugin::forward_policy::{
    BlockResponseKind, BlockedResponse, ClientLookup, ForwardPolicy, QueryVerdict, ResponseVerdict,
};
pub use plugin::notify::NotifyHandler;
pub use plugin::query_filter::{QueryFilter, QueryFilterVerdict, ResponseRewriter, RewrittenQuery};
pub use plugin::request::DnsRequest;
pub use plugin::response_filter::ResponseFilter;
pub use plugin::simple_query::{SimpleStageQuery, SimpleStageResult};
pub use plugin::stage::{PartialResponse, PartialResponseKind, QueryStage, QueryStageResult};
pub use plugin::update::{UpdateHandler, UpdateRequest, UpdateResponse};
pub use rules::RuleIndex;
pub use rules::network_map::NetworkMap;
pub use server::{PreparedListeners, Server};
pub use trace::{
    AnswerRecord, LayerLookupTrace, LocalLookupTrace, QueryTrace, QueryTraceRequest,
    QueryTraceResult, QueryTraceStep, TraceStepOutcome, TracedLookupResult,
};
pub use zones::feed::{
    OtherZoneSources, SerialRequest, SharedSerials, ZoneFeed, ZoneFeedContent, ZoneFeedKind,
    ZoneFeedObserver,
};
pub use zones::implied::ImpliedNames;
pub use zones::served::ServedZones;
pub use zones::signing::{SigningJob, SigningQueue};
pub use zones::transfer::{TransferHandler, TransferHistory, TransferLimiter};
pub use zones::{ZoneQueryStage, ZoneSigningContext};
