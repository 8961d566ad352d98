//! Which configurations were seen.

use prometheus::{IntCounter, IntGaugeVec, Opts};

/// Which configurations were seen.
#[derive(Default)]
pub(super) struct ConfigDigests {
    /// In effect.
    pub(super) current: String,
    /// Failed to load; not tried again until it changes.
    pub(super) failed: Option<String>,
    /// The error that loading gives only because the process is no longer root.
    pub(super) unreadable: Option<String>,
}

/// What reloads count.
pub(super) struct ReloadCounters {
    /// `coredns_reload_failed_total`
    failed: IntCounter,
    /// `coredns_reload_version_info`
    version: IntGaugeVec,
}

// === impl ReloadCounters ===

impl ReloadCounters {
    /// Registers the families.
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

    /// Counts a reload that failed.
    pub(super) fn failed(&self) {
        self.failed.inc();
    }

    /// Notes which configuration is in effect.
    pub(super) fn loaded(&self, digest: &str) {
        tracing::info!(plugin = "reload", "Running configuration SHA512 = {digest}");
        self.version.reset();
        self.version.with_label_values(&["sha512", digest]).set(1);
    }
}
