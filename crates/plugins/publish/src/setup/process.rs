//! The variables of external-dns-docker that configure the process rather than a publisher.

use portolan_config::{LogLevel, ValidatedConfig};
use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::duration::SignedDuration;
use portolan_corefile::environment::Env;

use crate::validate::publishers;

/// Reads the log level and shutdown timeout from the environment variables of external-dns-docker,
/// if the configuration publishes names to other DNS servers.
///
/// An invalid value only gives a warning, because external-dns-docker starts with one too.
pub(super) fn read_settings(config: &mut ValidatedConfig, env: Env<'_>, sink: &mut Diagnostics) {
    let Some(publisher) = config
        .blocks
        .iter()
        .find_map(|block| publishers(block).first())
    else {
        return;
    };
    let mut read = |name: &str, expected: &str, parse: &mut dyn FnMut(&str) -> bool| {
        let value = env.value(name).unwrap_or_default();
        let value = portolan_text::unquoted(&value);
        if !value.is_empty() && !parse(value) {
            let message = format!("{name} is invalid and has no effect: write {expected}");
            sink.warn(&publisher.position, message);
        }
    };
    read(
        "EXTERNAL_DNS_LOG_LEVEL",
        "debug, info, warn or error",
        &mut |text| {
            config.log_level = level(text);
            config.log_level.is_some()
        },
    );
    read(
        "EXTERNAL_DNS_SHUTDOWN_TIMEOUT",
        "a duration such as 30s",
        &mut |text| {
            config.shutdown_timeout = SignedDuration::parse(text)
                .ok()
                .and_then(SignedDuration::non_negative);
            config.shutdown_timeout.is_some()
        },
    );
}

fn level(text: &str) -> Option<LogLevel> {
    match text.to_ascii_lowercase().as_str() {
        "debug" => Some(LogLevel::Debug),
        "info" => Some(LogLevel::Info),
        "warn" | "warning" => Some(LogLevel::Warning),
        "error" => Some(LogLevel::Error),
        _ => None,
    }
}
