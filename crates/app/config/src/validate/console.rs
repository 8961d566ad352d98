//! Checks that the console has an address, and a certificate if it needs one.

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_server::tls::TlsDirective;

use crate::{ConsoleEndpoint, ValidatedConfig};

impl ValidatedConfig {
    /// Returns the `tls` directive whose certificates the console uses, if it has `tls`.
    pub fn console_certificates(&self) -> Option<&TlsDirective> {
        self.console.as_ref().filter(|console| console.tls)?;
        self.blocks
            .iter()
            .filter_map(|block| block.tls.as_ref())
            .map(|tls| &tls.value)
            .find(|tls| !tls.is_off())
    }
}

/// Reports a `console` directive that cannot be served as it is written.
pub(crate) fn check(config: &ValidatedConfig, sink: &mut Diagnostics) {
    let Some(console) = &config.console else {
        return;
    };
    if console.tls && config.console_certificates().is_none() {
        let message = "'tls' needs a certificate: add 'tls CERTIFICATE KEY' to a tls:// or \
                       https:// server block";
        sink.error(ConfigError::plugin("console", &console.position, message));
    }
    let has_health = config.blocks.iter().any(|block| block.health.is_some())
        || config.any_plugin(|effects| effects.admin_port.is_some());
    if console.endpoint == ConsoleEndpoint::Health && !has_health {
        let message = "'console' has no address, so it is not served: write 'console :8080', or \
                       add 'health'";
        sink.warn(&console.position, message);
    }
}
