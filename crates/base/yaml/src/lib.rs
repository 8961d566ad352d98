//! A YAML parser with bounded cost, for Traefik's files and kubeconfigs.

#![forbid(unsafe_code)]

mod document;
mod parse;

pub use document::NodeId;
pub use document::TooComplexError;
pub use document::YamlDocument;
pub use parse::YamlError;
pub use parse::parse;
