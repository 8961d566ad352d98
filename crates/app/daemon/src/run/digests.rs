//! The configuration digests that detect changes, and the reload metrics.

use prometheus::{IntCounter, IntGaugeVec, Opts};

/// The digests of the configurations that have been tried, used to detect changes on disk.
#[derive(Default)]
pub(super) struct ConfigDigests {
    /// The digest of the active configuration.
    pub(super) current: String,
    /// The digest or error of the configuration that last failed, which is not retried until it
    /// changes.
    pub(super) failed: Option<String>,
    /// The error from loading the configuration that occurs only because the process is no longer
    /// root, if any.
    pub(super) unreadable: Option<String>,
}

/// The metrics of configuration reloads.
pub(super) struct ReloadCounters {
    /// The number of failed reloads, exported as `coredns_reload_failed_total`.
    failed: IntCounter,
    /// The digest of the active configuration, exported as `coredns_reload_version_info`.
    version: IntGaugeVec,
}

impl ReloadCounters {
    pub(super) fn register(registry: &prometheus::Registry) -> prometheus::Result<Self> {
        let counters = Self {
            failed: IntCounter::new("coredns_reload_failed_total", "Reloads that failed.")?,
            version: IntGaugeVec::new(
                Opts::new(
                    "coredns_reload_version_info",
                    "Digest of the configuration in effect.",
                ),
                &["hash", "value"],
            )?,
        };
        registry.register(Box::new(counters.failed.clone()))?;
        registry.register(Box::new(counters.version.clone()))?;
        Ok(counters)
    }

    pub(super) fn failed(&self) {
        self.failed.inc();
    }

    /// Logs and exports the digest of the newly active configuration.
    pub(super) fn loaded(&self, digest: &str) {
        tracing::info!(plugin = "reload", "Running configuration SHA512 = {digest}");
        self.version.reset();
        self.version.with_label_values(&["sha512", digest]).set(1);
    }
}
