//! Listeners, stages and limits: from a datagram to its answer.
//!
//! ```text
//! listener ── Routing ── Block ── local layers ── cache ── forward ── whoami
//! (a scheme)   (zones)    (one server block: its stages in order)
//! ```
//!
//! A query is first handled inline, on the thread or task that read it
//! ([`handle::handle`]): local names and cache hits end there. What has to be
//! asked elsewhere becomes a [`pending::Pending`] and finishes on the query
//! runtime, within a bound; so does a query about a name that a source may have
//! in a moment ([`Startup`]). The crate decides nothing about configuration: it
//! is told its blocks and its sockets.

#![forbid(unsafe_code)]

mod acl;
mod aliases;
mod any;
mod block;
mod bufsize;
mod chaos;
mod clock;
mod connection;
mod connections;
mod discovery;
mod dns64;
mod erratic;
mod event;
mod fast;
mod handle;
mod handshakes;
mod header;
mod histogram;
mod https;
mod limiter;
mod limits;
mod listen;
mod loadbalance;
mod local;
mod localhost;
mod metrics;
mod minimal;
mod networks;
mod notify;
mod nsid;
mod outcome;
mod pending;
mod pipeline;
mod problems;
mod proxyproto;
mod queries;
mod query_filter;
mod quic;
mod received;
mod refused_clients;
mod relay;
mod request;
mod responder;
mod response_filter;
mod rewrite;
mod rotation;
mod routing;
mod rrl;
mod served_zones;
mod server;
mod settings;
mod signing;
mod stage;
mod stages;
mod startup;
mod tally;
mod tcp;
mod template;
#[cfg(test)]
mod testing;
mod top_names;
mod trace;
mod transfer;
mod tsig;
mod ttl_limit;
mod udp;
mod view;
mod wait_condition;
mod whoami;
mod writer;
mod zones;

pub use acl::Acl;
pub use acl::AclAction;
pub use acl::AclPolicy;
pub use acl::AclRule;
pub use acl::restricts;
pub use any::MinimalAnyStage;
pub use block::BlockComponents;
pub use block::BlockHooks;
pub use block::RuntimeBlock;
pub use bufsize::BufsizeFilter;
pub use chaos::ChaosStage;
pub use discovery::DesignatedResolver;
pub use discovery::DiscoveryStage;
pub use dns64::Dns64Filter;
pub use erratic::ErraticStage;
pub use event::ErrorLog;
pub use event::LookupLog;
pub use event::QueryEvent;
pub use event::QueryLog;
pub use event::Transport;
pub use header::HeaderFlagsFilter;
pub use limits::ClientLimits;
pub use limits::TimeoutOverrides;
pub use listen::BindError;
pub use listen::ListenAddr;
pub use listen::ListenScheme;
pub use listen::SocketOptions;
pub use loadbalance::AddressWeights;
pub use loadbalance::LoadBalanceFilter;
pub use loadbalance::WeightsError;
pub use local::Fallthrough;
pub use local::LocalLayer;
pub use local::UnknownNameAction;
pub use localhost::LocalhostStage;
pub use metrics::BlockMetrics;
pub use metrics::Families;
pub use metrics::totals::QueryTotals;
pub use minimal::MinimalResponseFilter;
pub use networks::ClientNetworks;
pub use networks::HostNetworks;
pub use notify::NotifyHandler;
pub use nsid::NsidFilter;
pub use proxyproto::ProxyPolicy;
pub use proxyproto::TrustedProxies;
pub use query_filter::FilterVerdict;
pub use query_filter::QueryFilter;
pub use query_filter::ResponseRewriter;
pub use query_filter::RewrittenQuery;
pub use refused_clients::RefusedClientLog;
pub use request::DnsRequest;
pub use responder::BatchResponder;
pub use response_filter::ResponseFilter;
pub use rewrite::AliasRewrite;
pub use rewrite::NameMatch;
pub use rewrite::NameRewrite;
pub use rewrite::NameSubstitution;
pub use rewrite::OptionAction;
pub use rewrite::OptionData;
pub use rewrite::OptionRewrite;
pub use rewrite::RewriteFilter;
pub use rewrite::RewriteRule;
pub use rewrite::RewriteStep;
pub use rewrite::TtlRange;
pub use routing::ListenerRouting;
pub use rrl::RateLimiter;
pub use rrl::RateLimits;
pub use served_zones::ServedZones;
pub use server::PreparedListeners;
pub use server::Server;
pub use settings::ListenerSettings;
pub use signing::SigningJob;
pub use signing::SigningQueue;
pub use stage::Chase;
pub use stage::ChaseKind;
pub use stage::Stage;
pub use stage::StageResult;
pub use startup::StartupProgress;
pub use template::TemplateStage;
pub use trace::AnswerRecord;
pub use trace::LayerTrace;
pub use trace::LocalTrace;
pub use trace::LocalTraceResult;
pub use trace::QueryTrace;
pub use trace::StepOutcome;
pub use trace::TraceRequest;
pub use trace::TraceResult;
pub use trace::TraceStep;
pub use transfer::TransferClient;
pub use transfer::TransferHandler;
pub use transfer::TransferLimiter;
pub use transfer::TransferRule;
pub use tsig::TsigPolicy;
pub use view::ViewConditions;
pub use whoami::WhoamiStage;
pub use zones::ZoneSigning;
pub use zones::ZoneStage;
