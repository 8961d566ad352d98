//! A YAML parser with bounded cost, for Traefik's files and kubeconfigs.

#![forbid(unsafe_code)]

mod document;
mod parse;

pub use document::{NodeId, YamlDocument, YamlTooComplexError};
pub use parse::{YamlError, parse};
