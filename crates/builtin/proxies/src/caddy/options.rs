//! Reads the global options of a Caddyfile that say where its sites listen.

use portolan_sites::caddy::DefaultPorts;

use super::syntax::{Line, Word};

/// The global options that concern listeners.
#[derive(Default)]
pub(super) struct GlobalOptions<'t> {
    pub(super) ports: DefaultPorts,
    /// The arguments of `default_bind`.
    pub(super) binds: Vec<Word<'t>>,
}

impl<'t> GlobalOptions<'t> {
    /// Reads the lines of the block without addresses.
    pub(super) fn of(lines: &[Line<'t>]) -> Self {
        let mut options = Self::default();
        for line in lines {
            match (line.first_word(), line.words.get(1..).unwrap_or_default()) {
                ("http_port", [port]) => options.ports.http = port.text.parse().ok(),
                ("https_port", [port]) => options.ports.https = port.text.parse().ok(),
                ("default_bind", binds) => options.binds.extend_from_slice(binds),
                _ => {}
            }
        }
        options
    }
}
