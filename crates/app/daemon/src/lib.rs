//! Starts, reloads and stops the server, and wires its components together.
//!
//! The components are in the other crates. This crate builds them from the configuration (the
//! `generation` module) and keeps them running (the `run` module). It prints nothing: the command
//! line is in `portolan-cli`, which calls these entry points:
//!
//! - [`serve`] runs the server with the given [`ServerOptions`].
//! - [`ConfigOrigin`] finds and loads the configuration.
//! - [`check()`] reports what would go wrong with a configuration on this host.
//! - [`run_without_server`] starts the sources of names for a command.
//!
//! Plugins depend on this crate and implement [`Plugin`].

#![forbid(unsafe_code)]

mod admin;
mod bindings;
mod check;
mod clock_watch;
mod clusters;
mod comparison;
mod console;
mod crashes;
mod generation;
mod hooks;
mod load;
mod location;
mod network;
mod options;
mod pipeline;
mod plugin;
mod pools;
mod port_conflict;
mod priority;
mod privileges;
mod process;
mod run;
mod services;
mod signals;
mod socket_activation;
mod source;
mod standalone;
mod start_announcement;
mod startup;
mod tls;
mod version;
mod wan;

pub use self::admin::reload::{RELOAD_PATH, ReloadReport, full_path};
pub use self::check::{ConfigCheckFinding, WOULD_NOT_START, check};
pub use self::load::{ConfigLoadError, ConfigOrigin, redact};
pub use self::location::block_key;
pub use self::options::{LogFormat, ServerOptions};
pub use self::plugin::{
    BlockAdditions, LoadDeadlines, Plugin, PluginBlock, PluginFactory, PluginServices,
};
pub use self::privileges::container::has_marker_file as has_container_marker;
pub use self::run::serve;
pub use self::source::RunningRecordSource;
pub use self::standalone::{StandaloneServices, run_without_server};
pub use self::version::lines as version_lines;
