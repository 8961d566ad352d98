//! The DNS server: listeners, stages and limits, from a received query to its response.
//!
//! | module | job |
//! |---|---|
//! | `listen` | sockets, transports and client limits, with the directives that configure them |
//! | `block` | server blocks, and the selection of the block for a query |
//! | `fast` | the fast path, for simple queries |
//! | `pipeline` | the general path: query filters, stages and response filters |
//! | `plugin` | the traits that directives in other crates implement |
//! | `local`, `zones` | answers from the record table and from zones |
//! | `trace` | a query run without side effects, to explain its answer |
//!
//! A query is first handled inline, on the thread or task that read it, which is enough for local
//! names and cache hits. A query that needs an upstream becomes a `PendingQuery` and finishes on
//! the query runtime, subject to a concurrency limit. So does a query for a name that a source may
//! still be loading ([`StartupProgress`]).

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
mod server;
#[cfg(test)]
mod testing;
mod trace;
mod zones;

pub use block::BlockComponents;
pub use block::BlockHooks;
pub use block::RuntimeBlock;
pub use block::cancel;
pub use block::refused_clients::RefusedClientLog;
pub use block::routing::ListenerRouting;
pub use block::startup::StartupProgress;
pub use block::tsig::TsigPolicy;
pub use block::tsig::setup as tsig;
pub use block::view::ViewConditions;
pub use block::view::setup as view;
pub use host_name::host_name;
pub use listen::address::BindError;
pub use listen::address::ListenAddr;
pub use listen::address::ListenScheme;
pub use listen::bind;
pub use listen::discovery::DesignatedResolver;
pub use listen::discovery::DiscoveryStage;
pub use listen::https::setup as https;
pub use listen::limits::ClientLimits;
pub use listen::multisocket;
pub use listen::proxyproto::setup as proxyproto;
pub use listen::quic::setup as quic;
pub use listen::responder::BatchResponder;
pub use listen::rrl::RateLimiter;
pub use listen::rrl::setup as rrl;
pub use listen::settings::ListenerSettings;
pub use listen::timeouts;
pub use listen::tls;
pub use local::LocalLayer;
pub use local::networks::ClientNetworks;
pub use local::networks::HostNetworks;
pub use local::rotation::RotationCounters;
pub use metrics::BlockMetrics;
pub use metrics::Families;
pub use metrics::totals::QueryTotals;
pub use plugin::event::ErrorLog;
pub use plugin::event::LookupLog;
pub use plugin::event::QueryEvent;
pub use plugin::event::QueryLog;
pub use plugin::event::Transport;
pub use plugin::notify::NotifyHandler;
pub use plugin::query_filter::FilterVerdict;
pub use plugin::query_filter::QueryFilter;
pub use plugin::query_filter::ResponseRewriter;
pub use plugin::query_filter::RewrittenQuery;
pub use plugin::request::DnsRequest;
pub use plugin::response_filter::ResponseFilter;
pub use plugin::stage::Chase;
pub use plugin::stage::ChaseKind;
pub use plugin::stage::Stage;
pub use plugin::stage::StageResult;
pub use server::PreparedListeners;
pub use server::Server;
pub use trace::AnswerRecord;
pub use trace::LayerTrace;
pub use trace::LocalTrace;
pub use trace::LocalTraceResult;
pub use trace::QueryTrace;
pub use trace::StepOutcome;
pub use trace::TraceRequest;
pub use trace::TraceResult;
pub use trace::TraceStep;
pub use zones::ZoneSigning;
pub use zones::ZoneStage;
pub use zones::served::ServedZones;
pub use zones::signing::SigningJob;
pub use zones::signing::SigningQueue;
pub use zones::transfer::TransferHandler;
pub use zones::transfer::TransferLimiter;
