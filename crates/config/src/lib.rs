//! Corefile and TOML to typed, validated configuration.
//!
//! ```text
//! text --lexer--> words --env--> words --parser, imports--> blocks --build--> Config
//! TOML ----------------toml (same blocks, same words)---------^
//! ```
//!
//! The language is CoreDNS's, with these additions: `{$VAR:default}`, blocks
//! on one line, and directives of this server. Where CoreDNS silently misreads
//! a mistake, there is an error or a warning. Every error of a file is
//! reported at once, with file, line and column.
//!
//! The crate reads files that are imported or hold secrets, and looks whether
//! files that are named exist. It opens no socket and resolves no name, and the environment
//! is an argument.

#![forbid(unsafe_code)]

mod abbreviate;
mod address;
mod budget;
mod build;
mod catalog;
mod config;
mod convert;
mod diagnostic;
mod digest;
mod directive;
mod duration;
mod env;
mod environment;
mod foreign_syntax;
mod form;
mod key;
mod lenient;
mod lexer;
mod lint;
mod load;
mod misplaced;
mod mnemonic;
mod normalize;
mod overlap;
mod parser;
mod pattern;
mod position;
mod proxy;
mod reachability;
mod scope;
mod secret_file;
mod secrets;
mod size;
mod suggestion;
mod token;
mod toml;
mod validate;
mod words;
mod zone;

pub use address::AddressError;
pub use address::ListenAddress;
pub use catalog::directive_names;
pub use config::ValidatedConfig;
pub use convert::ConvertedConfig;
pub use convert::corefile_to_toml;
pub use convert::toml_to_corefile;
pub use diagnostic::ConfigError;
pub use diagnostic::ConfigErrors;
pub use diagnostic::ConfigWarning;
pub use diagnostic::IgnoredDirective;
pub use diagnostic::IgnoredExtent;
pub use directive::ServerBlock;
pub use directive::acl::Acl;
pub use directive::acl::AclAction;
pub use directive::acl::AclPolicy;
pub use directive::auto::ZoneDirectory;
pub use directive::bind::Bind;
pub use directive::bind::BindTarget;
pub use directive::cache::CacheSettings;
pub use directive::cache::CacheStoreLimits;
pub use directive::cache::Prefetch;
pub use directive::cache::ServeStale;
pub use directive::cache::StaleRefresh;
pub use directive::chaos::ChaosSettings;
pub use directive::console::ConsoleEndpoint;
pub use directive::console::ConsoleSettings;
pub use directive::console::ConsoleToken;
pub use directive::dns64::Dns64;
pub use directive::dnssec::Dnssec;
pub use directive::dnssec::DnssecKey;
pub use directive::dnstap::Dnstap;
pub use directive::dnstap::DnstapEndpoint;
pub use directive::docker_cluster::ClusterAddress;
pub use directive::docker_cluster::ClusterOptions;
pub use directive::docker_cluster::ClusterSecret;
pub use directive::docker_cluster::ClusterSeed;
pub use directive::docker_cluster::DockerCluster;
pub use directive::docker_cluster::DockerEndpoint;
pub use directive::docker_cluster::HostAddresses;
pub use directive::erratic::ErraticSettings;
pub use directive::errors::ConsolidateRule;
pub use directive::errors::ErrorLog;
pub use directive::errors::ReportLevel;
pub use directive::fallthrough::Fallthrough;
pub use directive::file::ZoneFile;
pub use directive::forward::AllowFrom;
pub use directive::forward::DohMethod;
pub use directive::forward::ForwardPolicy;
pub use directive::forward::ForwardStanza;
pub use directive::forward::HealthCheck;
pub use directive::forward::TlsFiles;
pub use directive::forward::Upstream;
pub use directive::forward::UpstreamHost;
pub use directive::forward::UpstreamServer;
pub use directive::forward::UpstreamTransport;
pub use directive::header::HeaderBits;
pub use directive::header::HeaderChanges;
pub use directive::health::HealthSettings;
pub use directive::hosts::Hosts;
pub use directive::https::HttpsLimits;
pub use directive::k8s_gateway::K8sGateway;
pub use directive::loadbalance::LoadBalance;
pub use directive::loadbalance::LoadBalancePolicy;
pub use directive::local::LocalhostSettings;
pub use directive::log::LogRule;
pub use directive::log::ResponseClass;
pub use directive::multisocket::Multisocket;
pub use directive::prometheus::Prometheus;
pub use directive::proxyproto::ProxyPolicy;
pub use directive::proxyproto::ProxyProto;
pub use directive::publish::AdoptKey;
pub use directive::publish::Publish;
pub use directive::publish::PublishAdopt;
pub use directive::publish::PublishDeleteLimit;
pub use directive::publish::PublishDomain;
pub use directive::publish::PublishKey;
pub use directive::publish::PublishNetwork;
pub use directive::publish::PublishOwnership;
pub use directive::publish::PublishPolicy;
pub use directive::publish::PublishProvider;
pub use directive::publish::PublishServer;
pub use directive::publish::PublishTarget;
pub use directive::publish::PublishToken;
pub use directive::publish::PublishUrl;
pub use directive::quic::Quic;
pub use directive::ready::Ready;
pub use directive::ready::ReadyMonitor;
pub use directive::reload::Reload;
pub use directive::rewrite::AnswerRule;
pub use directive::rewrite::EdnsOptionRule;
pub use directive::rewrite::NameMatchKind;
pub use directive::rewrite::NamePattern;
pub use directive::rewrite::OptionAction;
pub use directive::rewrite::OptionData;
pub use directive::rewrite::OptionVariable;
pub use directive::rewrite::Rewrite;
pub use directive::rewrite::RewriteAction;
pub use directive::rrl::Rate;
pub use directive::rrl::Rrl;
pub use directive::secondary::Primary;
pub use directive::secondary::SecondaryZones;
pub use directive::template::Template;
pub use directive::timeouts::Timeouts;
pub use directive::tls::ClientAuth;
pub use directive::tls::DdrPolicy;
pub use directive::tls::DdrSettings;
pub use directive::tls::Tls;
pub use directive::tls::TlsCertificateSource;
pub use directive::traefik_externals::TraefikExternals;
pub use directive::transfer::Transfer;
pub use directive::transfer::TransferClients;
pub use directive::transfer::TransferGrant;
pub use directive::tsig::Tsig;
pub use directive::tsig::TsigRequirement;
pub use directive::unknown_action::UnknownAction;
pub use directive::view::View;
pub use directive::wan_address::WanAddress;
pub use directive::zone::SynthesizedZone;
pub use directive::zone::ZoneServer;
pub use directive::zone::ZoneTimes;
pub use environment::Env;
pub use environment::Environment;
pub use key::DEFAULT_PORT;
pub use key::Scheme;
pub use key::ServerBlockKey;
pub use load::BUILTIN_COREFILE;
pub use load::LoadOptions;
pub use load::LoadedConfig;
pub use load::decode_config_text;
pub use load::load_builtin;
pub use load::load_corefile;
pub use load::load_toml;
pub use position::Located;
pub use position::SourcePosition;
pub use reachability::StageInfo;
pub use secrets::Secrets;
