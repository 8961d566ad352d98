//! Reads the global options of a Caddyfile that say where its sites listen.

use super::syntax::{Line, Word};
use crate::site::{HTTP, HTTPS};

/// The global options that concern listeners.
pub(super) struct GlobalOptions<'t> {
    /// The ports of the addresses that have none, unless they are in an unknown variable.
    pub(super) http_port: Option<u16>,
    pub(super) https_port: Option<u16>,
    /// The arguments of `default_bind`.
    pub(super) binds: Vec<Word<'t>>,
}

impl Default for GlobalOptions<'_> {
    fn default() -> Self {
        Self {
            http_port: Some(HTTP.number),
            https_port: Some(HTTPS.number),
            binds: Vec::new(),
        }
    }
}

impl<'t> GlobalOptions<'t> {
    /// Reads the lines of the block without addresses.
    pub(super) fn of(lines: &[Line<'t>]) -> Self {
        let mut options = Self::default();
        for line in lines {
            match (line.first_word(), line.words.get(1..).unwrap_or_default()) {
                ("http_port", [port]) => options.http_port = port.text.parse().ok(),
                ("https_port", [port]) => options.https_port = port.text.parse().ok(),
                ("default_bind", binds) => options.binds.extend_from_slice(binds),
                _ => {}
            }
        }
        options
    }
}
