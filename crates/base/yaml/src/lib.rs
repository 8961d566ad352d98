//! A YAML parser with bounded cost, for Traefik's files, kubeconfigs and the importers.

#![forbid(unsafe_code)]

mod document;
mod parse;

pub use document::{NodeId, YamlDocument, YamlTooComplexError};
pub use parse::{YamlError, parse};
