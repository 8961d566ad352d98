//! Parses a Corefile or TOML file into a typed, validated configuration.
//!
//! ```text
//! text --lexer--> words --env--> words --parser, imports--> blocks --build--> Config
//! TOML ----------------toml (same blocks, same words)---------^
//! ```
//!
//! The language is CoreDNS's, with these additions: `{$VAR:default}`, one-line blocks, and this
//! server's own directives. Input that CoreDNS silently misreads causes an error or a warning. All
//! errors in a file are reported at once, with file, line and column.
//!
//! The crate reads imported files and files with secrets, and checks that referenced files exist.
//! It opens no sockets and resolves no names, and the environment is passed in as an argument.
//!
//! # Input that CoreDNS accepts and Portolan refuses
//!
//! Doubtful input is an error, here or in the directive's own parser, if going on could open access or
//! give wrong answers. This input could open access:
//!
//! - `grpc://`, `https3://`, and `tls://` without `tls` would serve queries unencrypted, and `tls`
//!   in `prometheus` would do so with the metrics.
//! - `client_auth require` accepts any certificate, and ignoring it would admit clients without
//!   one.
//! - A second `tls` in a block, or one with its own `client_auth` on a shared port, would be
//!   ignored together with its client authentication.
//! - `udp_session_tracking` in `proxyproto` would give datagrams without a header the proxy's
//!   address and its rights.
//! - An invalid zone in `acl`, `tsig`, `transfer` or `except`, and `require none TYPE`, would leave
//!   a restriction without effect.
//!
//! This input could cause wrong or missing answers:
//!
//! - An empty file, a block without a key or an extra `}` suggests that the file is damaged.
//! - With an invalid key, the intended zone would not be served. With an invalid zone in a
//!   directive that answers, or in `fallthrough`, another directive would answer those names.
//! - If only some blocks of a port have `bind`, the kernel would send the queries for the bound
//!   address to the wrong blocks.
//! - An upstream or a transfer peer with port 0, an empty port or a service name could not be
//!   reached as intended, and neither could the upstreams of a file that has a scheme before it.
//! - The zones of a `catalog` in `secondary` would never be transferred.
//! - With `acme` in `tls`, or `dnssec` with keys but no zone or with `fallthrough` in a signed
//!   zone, clients would not get the certificate or the signatures that they expect.
//! - A `tsig` secret that is not base64, or a key file without a key, would fail every signed
//!   message.
//! - `{2}` in a `rewrite` whose expression has no such group would become part of the name.
//! - Metadata in `rewrite edns0`, and `var` and `expr` in `template`, are not supported, so an
//!   option or a record would be missing. A `template` record that is a single word would be
//!   invalid, and a character constant would become its number.
//! - A `view` with metadata, arithmetic, an unknown function, an invalid range or a condition that
//!   is not true or false would give clients the answers of another view.
//! - A regular expression cannot be compiled if a group name is repeated or begins with a digit.

#![forbid(unsafe_code)]

mod build;
mod catalog;
mod convert;
mod digest;
mod directive;
mod forward_blocks;
mod lint;
mod load;
mod misplaced;
mod overlap;
mod parser;
mod precedence;
mod proxy;
mod reachability;
mod sources;
mod toml;
mod upstream_choices;
mod validate;

pub use catalog::{directive_forms, directive_names};
pub use convert::{ConvertedConfig, corefile_to_toml, toml_to_corefile};
pub use digest::hash_secret;
pub use directive::config::ValidatedConfig;
pub use directive::console::*;
pub use directive::errors::*;
pub use directive::health::*;
pub use directive::log::*;
pub use directive::plugin::{
    Directive, DirectiveDefinition, DirectiveEffects, DirectivePlace, PluginDirective,
    PluginDirectives,
};
pub use directive::prometheus::*;
pub use directive::ready::*;
pub use directive::reload::*;
pub use directive::{ServerBlock, register_directives};
pub use load::{
    BUILTIN_COREFILE, LoadOptions, LoadedConfig, builtin_corefile, load_builtin, load_corefile,
    load_toml,
};
pub use portolan_corefile::address::{ListenAddress, ListenAddressParseError};
pub use portolan_corefile::diagnostic::{
    ConfigError, ConfigErrors, ConfigWarning, IgnoredDirective, IgnoredDirectiveExtent,
};
pub use portolan_corefile::environment::{Env, Environment};
pub use portolan_corefile::fallthrough::Fallthrough;
pub use portolan_corefile::form::ArgumentListKind;
pub use portolan_corefile::host_ip::HostAddresses;
pub use portolan_corefile::key::{DEFAULT_PORT, ServerBlockKey, ServerBlockScheme};
pub use portolan_corefile::position::{Located, SourcePosition};
pub use portolan_corefile::secrets::ConfigSecrets;
pub use portolan_corefile::unknown_action::UnknownNameAction;
pub use portolan_docker_cluster::directive::{
    ClusterAddress, ClusterOptions, ClusterSecret, ClusterSeed, DockerClusterSettings,
    DockerEndpoint,
};
pub use precedence::ZonePrecedence;
pub use reachability::StageReachability;
pub use sources::{register_sources, source_definitions};
pub use toml::toml_keys;
