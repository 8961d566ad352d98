//! The configuration digests that detect changes, and the reload metrics.

use portolan_metrics::metrics;
use prometheus::{IntCounter, IntGaugeVec};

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

metrics! {
    /// The metrics of configuration reloads.
    pub(super) struct ReloadCounters {
        failed: IntCounter = ("coredns_reload_failed_total", "Reloads that failed."),
        version: IntGaugeVec = (
            "coredns_reload_version_info",
            "Digest of the configuration in effect.",
            ["hash", "value"],
        ),
    }
}

impl ReloadCounters {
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
