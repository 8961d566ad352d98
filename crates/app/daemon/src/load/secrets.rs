//! The secrets of every configuration that this process has loaded.
//!
//! A misplaced secret can be a valid path or name. Then the configuration loads, and the log and
//! the problems would quote it later.

use std::sync::{LazyLock, PoisonError, RwLock};

use portolan_config::ConfigSecrets;

static KNOWN: LazyLock<RwLock<ConfigSecrets>> = LazyLock::new(RwLock::default);

/// Returns `text` with each secret of the configuration replaced by a placeholder.
pub fn redact(text: &str) -> String {
    let known = KNOWN.read().unwrap_or_else(PoisonError::into_inner);
    known.redact(text)
}

pub(super) fn remember(secrets: &ConfigSecrets) {
    let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
    known.extend(secrets);
    portolan_telemetry::log::set_redactor(redact);
}
