//! The server with one more source of names. `internals/extending.md` walks through it.

#![forbid(unsafe_code)]

mod api;
mod source;
mod words;

use std::process::ExitCode;

use portolan_source::SourceDefinition;

fn main() -> ExitCode {
    let mut sources = portolan_source_list::SOURCES.to_vec();
    sources.push(SourceDefinition::of::<source::Machines>());
    portolan_config::register_sources(sources);
    portolan_cli::main(portolan_plugin_list::PLUGINS)
}
