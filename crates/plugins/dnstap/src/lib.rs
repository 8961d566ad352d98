//! The `dnstap` directive: logging of queries and responses to a collector, in dnstap format.
//!
//! A [`DnstapLogger`](logger::DnstapLogger) encodes a query and its response as two Protocol
//! Buffers messages, each in a Frame Streams frame. One of the [`DnstapOutputs`] buffers the
//! frames, and a task writes them to its socket or file. Queries never wait for that: frames that
//! do not fit into the buffer are dropped and counted.

#![forbid(unsafe_code)]

pub mod directive;
mod file;
mod frame;
mod logger;
mod message;
mod output;
mod problems;
mod socket;

use portolan_cli::PluginDefinition;

use self::output::DnstapOutputs;

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::of::<DnstapOutputs>(&[]);
