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

#![forbid(unsafe_code)]

mod build;
mod catalog;
mod config;
mod convert;
mod digest;
mod directive;
mod forward_blocks;
mod lint;
mod load;
mod misplaced;
mod overlap;
mod parser;
mod plugin;
mod precedence;
mod proxy;
mod reachability;
mod toml;
mod validate;

pub use catalog::{directive_forms, directive_names};
pub use config::ValidatedConfig;
pub use convert::{ConvertedConfig, corefile_to_toml, toml_to_corefile};
pub use digest::hash_secret;
pub use directive::console::*;
pub use directive::docker_cluster::*;
pub use directive::errors::*;
pub use directive::health::*;
pub use directive::log::*;
pub use directive::prometheus::*;
pub use directive::ready::*;
pub use directive::reload::*;
pub use directive::{ServerBlock, register_directives};
pub use lint::ArgumentListKind;
pub use load::{
    BUILTIN_COREFILE, LoadOptions, LoadedConfig, decode_config_text, load_builtin, load_corefile,
    load_toml,
};
pub use plugin::{
    Directive, DirectiveDefinition, DirectiveEffects, DirectivePlace, PluginDirective,
    PluginDirectives,
};
pub use portolan_corefile::address::{ListenAddress, ListenAddressParseError};
pub use portolan_corefile::diagnostic::{
    ConfigError, ConfigErrors, ConfigWarning, IgnoredDirective, IgnoredDirectiveExtent,
};
pub use portolan_corefile::environment::{Env, Environment};
pub use portolan_corefile::fallthrough::Fallthrough;
pub use portolan_corefile::host_ip::HostAddresses;
pub use portolan_corefile::key::{DEFAULT_PORT, ServerBlockKey, ServerBlockScheme};
pub use portolan_corefile::position::{Located, SourcePosition};
pub use portolan_corefile::secrets::ConfigSecrets;
pub use portolan_corefile::unknown_action::UnknownNameAction;
pub use precedence::ZonePrecedence;
pub use reachability::StageReachability;
pub use toml::toml_keys;
