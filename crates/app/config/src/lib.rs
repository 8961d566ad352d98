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
mod lint;
mod load;
mod misplaced;
mod overlap;
mod parser;
mod proxy;
mod reachability;
mod toml;
mod validate;

pub use catalog::directive_names;
pub use config::ValidatedConfig;
pub use convert::ConvertedConfig;
pub use convert::corefile_to_toml;
pub use convert::toml_to_corefile;
pub use directive::ServerBlock;
pub use directive::console::*;
pub use directive::docker_cluster::*;
pub use directive::errors::*;
pub use directive::health::*;
pub use directive::log::*;
pub use directive::prometheus::*;
pub use directive::ready::*;
pub use directive::reload::*;
pub use load::BUILTIN_COREFILE;
pub use load::LoadOptions;
pub use load::LoadedConfig;
pub use load::decode_config_text;
pub use load::load_builtin;
pub use load::load_corefile;
pub use load::load_toml;
pub use portolan_corefile::address::AddressError;
pub use portolan_corefile::address::ListenAddress;
pub use portolan_corefile::diagnostic::ConfigError;
pub use portolan_corefile::diagnostic::ConfigErrors;
pub use portolan_corefile::diagnostic::ConfigWarning;
pub use portolan_corefile::diagnostic::IgnoredDirective;
pub use portolan_corefile::diagnostic::IgnoredExtent;
pub use portolan_corefile::environment::Env;
pub use portolan_corefile::environment::Environment;
pub use portolan_corefile::fallthrough::Fallthrough;
pub use portolan_corefile::host_ip::HostAddresses;
pub use portolan_corefile::key::DEFAULT_PORT;
pub use portolan_corefile::key::Scheme;
pub use portolan_corefile::key::ServerBlockKey;
pub use portolan_corefile::position::Located;
pub use portolan_corefile::position::SourcePosition;
pub use portolan_corefile::secrets::Secrets;
pub use portolan_corefile::unknown_action::UnknownAction;
pub use reachability::StageInfo;
