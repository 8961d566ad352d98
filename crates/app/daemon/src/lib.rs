//! Starts, reloads and stops the server, and wires its components together.
//!
//! The components are in the other crates. This crate builds them from the configuration (the
//! `generation` module) and keeps them running (the `run` module). It prints nothing: the command
//! line is in `portolan-cli`, which calls these entry points:
//!
//! - [`serve`] runs the server with the given [`ServerOptions`].
//! - [`ConfigOrigin`] finds and loads the configuration.
//! - [`check()`] reports what would go wrong with a configuration on this host.
//! - [`publish_once()`] runs the publishers without a server.

#![forbid(unsafe_code)]

mod admin;
mod bindings;
mod check;
mod clusters;
mod console;
mod dynupdate;
mod generation;
mod hooks;
mod load;
mod location;
mod memory;
mod network;
mod options;
mod pipeline;
mod pools;
mod port_conflict;
mod priority;
mod privileges;
mod process;
mod publish;
mod publish_once;
mod query_history;
mod run;
mod services;
mod signals;
mod socket_activation;
mod source;
mod startup;
mod tls;
mod version;
mod wan;

pub use self::check::{ConfigCheckFinding, WOULD_NOT_START, check};
pub use self::load::{ConfigLoadError, ConfigOrigin, redact};
pub use self::location::block_key;
pub use self::options::{LogFormat, ServerOptions};
pub use self::publish_once::{PublishOnceOptions, names_to_take_over, publish_once};
pub use self::run::serve;
pub use self::version::lines as version_lines;
