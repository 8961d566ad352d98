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
mod awaited;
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
mod finisher;
mod guard;
mod handle;
mod handshakes;
mod header;
mod heard;
mod histogram;
mod https;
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
mod places;
mod problems;
mod proxyproto;
mod queries;
mod quic;
mod received;
mod refused_clients;
mod relay;
mod request;
mod responder;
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
mod trace;
mod transfer;
mod tsig;
mod ttl_limit;
mod udp;
mod view;
mod whoami;
mod writer;
mod zones;

pub use acl::Acl;
pub use acl::AclAction;
pub use acl::AclPolicy;
pub use acl::AclRule;
pub use acl::restricts;
pub use any::Any;
pub use block::Block;
pub use block::BlockParts;
pub use block::Hooks;
pub use bufsize::Bufsize;
pub use chaos::Chaos;
pub use discovery::Designated;
pub use discovery::Discovery;
pub use dns64::Dns64;
pub use erratic::Erratic;
pub use event::ErrorLog;
pub use event::Event;
pub use event::LookupLog;
pub use event::QueryLog;
pub use event::Transport;
pub use finisher::Finisher;
pub use guard::Guard;
pub use guard::Revert;
pub use guard::Rewritten;
pub use guard::Verdict;
pub use header::Header;
pub use limits::Limits;
pub use limits::Timeouts;
pub use listen::BindError;
pub use listen::ListenAddr;
pub use listen::Scheme;
pub use listen::SocketOptions;
pub use loadbalance::LoadBalance;
pub use loadbalance::Weights;
pub use loadbalance::WeightsError;
pub use local::Fallthrough;
pub use local::LocalLayer;
pub use local::UnknownAction;
pub use localhost::Localhost;
pub use metrics::BlockMetrics;
pub use metrics::Families;
pub use metrics::totals::Totals;
pub use minimal::Minimal;
pub use networks::HostNetworks;
pub use networks::Networks;
pub use notify::Notified;
pub use nsid::Nsid;
pub use proxyproto::Proxies;
pub use proxyproto::ProxyPolicy;
pub use refused_clients::RefusedClients;
pub use request::Request;
pub use responder::Responder;
pub use rewrite::AliasRewrite;
pub use rewrite::NameMatch;
pub use rewrite::NameRewrite;
pub use rewrite::OptionAction;
pub use rewrite::OptionData;
pub use rewrite::OptionRewrite;
pub use rewrite::Rewrite;
pub use rewrite::RewriteRule;
pub use rewrite::RewriteStep;
pub use rewrite::Substitution;
pub use rewrite::TtlRange;
pub use routing::Routing;
pub use rrl::RateLimiter;
pub use rrl::RateLimits;
pub use served_zones::ServedZones;
pub use server::Prepared;
pub use server::Server;
pub use settings::ListenerSettings;
pub use signing::SigningJob;
pub use signing::SigningQueue;
pub use stage::Onward;
pub use stage::Said;
pub use stage::Stage;
pub use stage::Way;
pub use startup::Startup;
pub use template::TemplateStage;
pub use trace::AnswerRecord;
pub use trace::Ending;
pub use trace::Inquiry;
pub use trace::LayerWord;
pub use trace::LocalEnd;
pub use trace::LocalWord;
pub use trace::Note;
pub use trace::Trace;
pub use trace::Word;
pub use transfer::TransferClient;
pub use transfer::TransferPlaces;
pub use transfer::TransferRule;
pub use transfer::Transfers;
pub use tsig::Tsig;
pub use view::View;
pub use whoami::Whoami;
pub use zones::ZoneSigning;
pub use zones::ZoneStage;
