//! The outputs of a Docker source besides its rows: records for publishers, log lines and metrics.

use portolan_metrics::gauge_value;
use portolan_table::{DesiredRecord, DesiredRecordStore, RecordSource};
use tokio::sync::watch;

use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::facts::WorkloadKind;
use crate::facts::event::ContainerEventAction;
use crate::inventory::ContainerInventory;
use crate::inventory::actions::NameChangeNotice;
use crate::naming::names::PackedNames;
use crate::reports::fault_report::ContainerProblemReporter;
use crate::reports::problems::PLUGIN;
use crate::source::metrics::DockerMetrics;

/// Maximum number of names in a log line.
const MAX_LOGGED_NAMES: usize = 10;

/// The destination of the records that one engine's watcher wants published, and of its log lines and metrics.
#[derive(Debug)]
pub(crate) struct DockerRecordSink {
    /// The engine's endpoint, for metrics and logs.
    endpoint: String,
    desired: Option<DesiredRecordStore>,
    metrics: DockerMetrics,
    /// Whether the engine is connected.
    connected: watch::Sender<bool>,
    host_users: watch::Sender<usize>,
    /// This engine's current contribution to the gauges that all Docker engines share.
    share: EngineGaugeContribution,
    faults: ContainerProblemReporter,
}

/// One engine's contribution to gauges that are shared with other engines, also across a reload.
#[derive(Clone, Copy, Debug, Default)]
struct EngineGaugeContribution {
    /// 1 if connected, otherwise 0.
    connected: i64,
    containers: i64,
    names: i64,
    /// The number of containers with invalid labels.
    mislabeled: i64,
    /// Whether some name points to this host.
    uses_host: bool,
}

impl DockerRecordSink {
    pub(crate) fn new(
        config: &DockerConfig,
        metrics: DockerMetrics,
        connected: watch::Sender<bool>,
    ) -> Self {
        let endpoint = config.endpoint.to_string();
        let sink = Self {
            endpoint,
            desired: config.desired.clone(),
            host_users: config.host_users.clone(),
            metrics,
            connected,
            share: EngineGaugeContribution::default(),
            faults: ContainerProblemReporter::default(),
        };
        // Create the series right away, so that they are exported from the start.
        sink.apply_contribution(EngineGaugeContribution::default());
        sink
    }

    /// Passes the records in `desired` to the publishers for external DNS servers, leaving the
    /// vector empty.
    pub(crate) fn send_desired(&self, desired: &mut Vec<(RecordSource, Vec<DesiredRecord>)>) {
        for (source, desired) in desired.drain(..) {
            if let Some(all) = &self.desired {
                all.set(&source, desired);
            }
        }
    }

    /// Logs which containers' names are newly or no longer served. If `is_initial` is set, started
    /// containers are logged at debug level, because a summary follows.
    pub(crate) fn log_notices(&self, notices: Vec<NameChangeNotice>, is_initial: bool) {
        let plugin = PLUGIN;
        let endpoint = self.endpoint.as_str();
        for NameChangeNotice {
            kind,
            name,
            hostnames,
            has_started,
            has_exited,
        } in notices
        {
            let name = escape_for_log(&name);
            let hostnames = format_names(&hostnames);
            match (has_started, kind) {
                (true, WorkloadKind::Container) if is_initial || has_exited => {
                    tracing::debug!(
                        plugin,
                        endpoint,
                        "{kind} {name} found with hostnames: [{hostnames}]"
                    );
                }
                (true, _) => tracing::info!(
                    plugin,
                    endpoint,
                    "{kind} {name} started with hostnames: [{hostnames}]"
                ),
                (false, _) => tracing::info!(
                    plugin,
                    endpoint,
                    "{kind} {name} stopped, removed hostnames: [{hostnames}]"
                ),
            }
        }
    }

    pub(crate) fn count_event(&self, action: ContainerEventAction) {
        self.metrics.legacy_events.inc();
        self.metrics
            .events
            .with_label_values(&[self.endpoint.as_str(), action.as_str()])
            .inc();
    }

    pub(crate) fn count_error(&self) {
        self.metrics.sync_errors.inc();
    }

    /// Counts a connection that replaced a lost one.
    pub(crate) fn count_reconnect(&self) {
        self.metrics.reconnects.inc();
    }

    /// Records the Unix time at which a container list was applied.
    pub(crate) fn set_last_sync(&self, seconds: f64) {
        self.metrics.last_sync.set(seconds);
    }

    /// Brings the gauges and the problems of containers up to date.
    pub(crate) fn update_gauges(&mut self, is_connected: bool, inventory: &ContainerInventory) {
        self.faults
            .update(inventory.faults(), &self.endpoint, &self.metrics);
        self.connected.send_if_modified(|before| {
            let was_connected = std::mem::replace(before, is_connected);
            was_connected != is_connected
        });
        let share = EngineGaugeContribution {
            connected: i64::from(is_connected),
            containers: gauge_value(inventory.totals.containers),
            names: gauge_value(inventory.totals.names),
            mislabeled: gauge_value(inventory.totals.mislabeled),
            uses_host: inventory.uses_host_ips(),
        };
        self.apply_contribution(share);
        self.share = share;
    }

    /// Adds the difference between the new and the current contribution to the gauges.
    fn apply_contribution(&self, share: EngineGaugeContribution) {
        let endpoint = [self.endpoint.as_str()];
        let old = self.share;
        let connected = self.metrics.connected.with_label_values(&endpoint);
        connected.add(share.connected - old.connected);
        let containers = self.metrics.containers.with_label_values(&endpoint);
        containers.add(share.containers - old.containers);
        self.metrics.names.add(share.names - old.names);
        self.metrics
            .mislabeled
            .add(share.mislabeled - old.mislabeled);
        if share.uses_host != old.uses_host {
            self.host_users.send_modify(|count| {
                *count = *count + usize::from(share.uses_host) - usize::from(old.uses_host);
            });
        }
    }
}

impl Drop for DockerRecordSink {
    fn drop(&mut self) {
        self.apply_contribution(EngineGaugeContribution::default());
    }
}

/// Formats the first few names for a log line, followed by the number of omitted ones.
fn format_names(names: &PackedNames) -> String {
    let first: Vec<String> = names
        .iter()
        .take(MAX_LOGGED_NAMES)
        .map(|name| name.to_string().trim_end_matches('.').to_owned())
        .collect();
    match names.len().saturating_sub(MAX_LOGGED_NAMES) {
        0 => first.join(" "),
        more => format!("{} and {more} more", first.join(" ")),
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::Name;

    use super::*;

    #[test]
    fn a_listing_shows_ten_names() {
        let names: Vec<Name> = (0..12)
            .map(|n| format!("n{n}.x").parse().unwrap())
            .collect();
        assert_eq!(format_names(&PackedNames::new(&names[..2])), "n0.x n1.x");
        assert!(format_names(&PackedNames::new(&names)).ends_with("n9.x and 2 more"));
        assert_eq!(format_names(&PackedNames::new(&[])), "");
    }
}
