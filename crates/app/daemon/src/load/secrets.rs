//! The secrets of every configuration that this process has loaded.
//!
//! A misplaced secret can be a valid path or name. Then the configuration loads, and the log and
//! the problems would quote it later.

use std::sync::LazyLock;

use parking_lot::RwLock;
use portolan_config::ConfigSecrets;

static KNOWN: LazyLock<RwLock<ConfigSecrets>> = LazyLock::new(RwLock::default);

/// Returns `text` with each secret of the configuration replaced by a placeholder.
pub fn redact(text: &str) -> String {
    let known = KNOWN.read();
    known.redact(text)
}

pub(super) fn remember(secrets: &ConfigSecrets) {
    let mut known = KNOWN.write();
    known.extend(secrets);
    portolan_telemetry::log::set_redactor(redact);
}
