//! The command line, configuration errors, signals and reload.

mod builtin;
mod check;
mod check_json;
mod completions;
mod convert;
mod flags;
mod flush;
mod limits;
mod messages;
mod mistakes;
mod ports;
mod released;
mod reload;
mod reload_all;
mod reload_failed;
mod reload_kept;
mod scale;
mod signals;
pub(crate) mod site;
mod tell;
mod top;
mod warnings;
