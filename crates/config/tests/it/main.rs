//! The configuration language through the public interface.

mod builtin;
mod cluster;
mod console;
mod convert;
mod coredns;
mod directives;
mod dnssec;
mod docker;
mod edge_cases;
mod encrypted;
mod environment;
mod forms;
mod forward;
mod habits;
mod imports;
mod keys;
mod long_words;
mod never_panics;
mod pipeline;
mod pools;
mod publish;
mod secrets;
mod support;
mod transfers;
mod twins;
mod zones;
