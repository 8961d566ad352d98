//! Integration tests of the command line, configuration errors, signals and reload.

mod builtin;
pub(crate) mod check;
mod check_json;
mod completions;
mod config_errors;
mod convert;
pub(crate) mod fixture;
mod flags;
mod flush;
mod grammar;
mod inherited_sockets;
mod inspect;
mod limits;
mod messages;
mod ports;
mod record;
mod released;
mod reload;
mod reload_all;
mod reload_command;
mod reload_failed;
mod reload_retained;
mod scale;
mod signals;
mod starting;
mod top;
mod warnings;
