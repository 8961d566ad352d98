//! Where decisions leave: changes to the table, words to the log, numbers to
//! the metrics.

use std::sync::Arc;

use portolan_feed::DesiredRecord;
use portolan_feed::DesiredState;
use portolan_proto::Name;
use portolan_table::ChangeBatch;
use portolan_table::RecordSource;
use portolan_table::SourceChange;
use tokio::sync::mpsc;
use tokio::sync::watch;

use crate::config::DockerConfig;
use crate::escape::escape_for_log;
use crate::fault_report::FaultReport;
use crate::inventory::ContainerInventory;
use crate::inventory::ServingNotice;
use crate::metrics::DockerMetrics;
use crate::model::EventAction;
use crate::model::WorkloadKind;
use crate::names::PackedNames;

/// How many names a log line shows.
const MAX_LOGGED_NAMES: usize = 10;

/// Where decisions leave.
#[derive(Debug)]
pub(crate) struct OutputSink {
    /// The engine, for metrics and logs.
    endpoint: String,
    /// To the table.
    changes: mpsc::Sender<ChangeBatch>,
    /// To publishers.
    desired: Option<DesiredState>,
    /// Numbers.
    metrics: DockerMetrics,
    /// How far the first sync has come.
    state: Arc<watch::Sender<InitialSyncState>>,
    /// Whether the engine is in reach.
    connected: watch::Sender<bool>,
    host_users: watch::Sender<usize>,
    /// What this engine adds to the gauges.
    share: GaugeContribution,
    faults: FaultReport,
}

/// How far the first sync has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialSyncState {
    /// It is under way.
    Starting,
    /// It is done, and visible to queries.
    Synced,
    /// The first attempt failed, and that was reported; others follow.
    Failed,
}

/// What one engine adds to gauges that others may share, before and after a
/// reload too.
#[derive(Clone, Copy, Debug, Default)]
struct GaugeContribution {
    /// One if connected.
    connected: i64,
    /// Containers with names.
    containers: i64,
    /// Names.
    names: i64,
    /// Containers with labels that cannot be used.
    mislabeled: i64,
    /// Whether some name points to this host.
    uses_host: bool,
}

/// Nobody takes changes any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TableClosed;

// === impl Outlet ===

impl OutputSink {
    /// An outlet for one engine.
    pub(crate) fn new(
        config: &DockerConfig,
        changes: mpsc::Sender<ChangeBatch>,
        metrics: DockerMetrics,
        state: watch::Sender<InitialSyncState>,
        connected: watch::Sender<bool>,
    ) -> Self {
        let endpoint = config.endpoint.to_string();
        let state = Arc::new(state);
        let sink = Self {
            endpoint,
            changes,
            desired: config.desired.clone(),
            host_users: config.host_users.clone(),
            metrics,
            state,
            connected,
            share: GaugeContribution::default(),
            faults: FaultReport::default(),
        };
        // The series exist from the start.
        sink.apply_contribution(GaugeContribution::default());
        sink
    }

    /// Hands wishes to publishers.
    pub(crate) fn send_desired(&self, desired: &mut Vec<(RecordSource, Vec<DesiredRecord>)>) {
        for (source, desired) in desired.drain(..) {
            if let Some(all) = &self.desired {
                all.set(&source, desired);
            }
        }
    }

    /// Hands changes to the table. Cancel safe: all of them, or none.
    ///
    /// # Errors
    ///
    /// If nobody takes them.
    pub(crate) async fn send(&self, changes: Vec<SourceChange>) -> Result<(), TableClosed> {
        if changes.is_empty() {
            return Ok(());
        }
        self.changes
            .send(ChangeBatch {
                changes,
                published: None,
            })
            .await
            .map_err(|_| TableClosed)
    }

    /// Hands the last changes of the first sync to the table, and declares it
    /// done once they, and all before them, are visible.
    ///
    /// # Errors
    ///
    /// If nobody takes them.
    pub(crate) async fn send_first(&self, changes: Vec<SourceChange>) -> Result<(), TableClosed> {
        let state = Arc::clone(&self.state);
        let published = Box::new(move || {
            state.send_replace(InitialSyncState::Synced);
        });
        let batch = ChangeBatch {
            changes,
            published: Some(published),
        };
        self.changes.send(batch).await.map_err(|_| TableClosed)
    }

    /// Says what people want to know. What `is_initial` will be summed up.
    pub(crate) fn log_notices(&self, notices: Vec<ServingNotice>, is_initial: bool) {
        for notice in notices {
            match notice {
                ServingNotice::Started { name, hostnames } if is_initial => tracing::debug!(
                    plugin = "docker-cluster",
                    endpoint = self.endpoint.as_str(),
                    "container {} found with hostnames: [{}]",
                    escape_for_log(&name),
                    format_names(&hostnames)
                ),
                notice => self.log_notice(WorkloadKind::Container, notice),
            }
        }
    }

    /// Says one thing of a container or a service.
    fn log_notice(&self, kind: WorkloadKind, notice: ServingNotice) {
        let endpoint = self.endpoint.as_str();
        match notice {
            ServingNotice::Started { name, hostnames } => tracing::info!(
                plugin = "docker-cluster",
                endpoint,
                "{kind} {} started with hostnames: [{}]",
                escape_for_log(&name),
                format_names(&hostnames)
            ),
            ServingNotice::Stopped { name, hostnames } => tracing::info!(
                plugin = "docker-cluster",
                endpoint,
                "{kind} {} stopped, removed hostnames: [{}]",
                escape_for_log(&name),
                format_names(&hostnames)
            ),
            ServingNotice::Service(notice) => self.log_notice(WorkloadKind::Service, *notice),
        }
    }

    /// Counts an event.
    pub(crate) fn count_event(&self, action: EventAction) {
        self.metrics.legacy_events.inc();
        self.metrics
            .events
            .with_label_values(&[self.endpoint.as_str(), action.as_str()])
            .inc();
    }

    /// Counts a failure.
    pub(crate) fn count_error(&self) {
        self.metrics.sync_errors.inc();
    }

    /// Counts a connection that replaced a lost one.
    pub(crate) fn count_reconnect(&self) {
        self.metrics.reconnects.inc();
    }

    /// Notes when a list was taken over, as a Unix time.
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
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let share = GaugeContribution {
            connected: i64::from(is_connected),
            containers: number(inventory.container_count()),
            names: number(inventory.name_count()),
            mislabeled: number(inventory.mislabeled_count()),
            uses_host: inventory.uses_host(),
        };
        self.apply_contribution(share);
        self.share = share;
    }

    /// Notes that the first attempt failed.
    pub(crate) fn first_attempt_failed(&self) {
        self.state.send_if_modified(|state| {
            let is_first = *state == InitialSyncState::Starting;
            if is_first {
                *state = InitialSyncState::Failed;
            }
            is_first
        });
    }

    /// Adds to the gauges what changed since the last time.
    fn apply_contribution(&self, share: GaugeContribution) {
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

impl Drop for OutputSink {
    fn drop(&mut self) {
        self.apply_contribution(GaugeContribution::default());
    }
}

/// Names for a log line: the first ones, and how many more there are.
fn format_names(names: &PackedNames) -> String {
    let plain = |name: Name| name.to_string().trim_end_matches('.').to_owned();
    let first: Vec<String> = names.iter().take(MAX_LOGGED_NAMES).map(plain).collect();
    match names.len().saturating_sub(MAX_LOGGED_NAMES) {
        0 => first.join(" "),
        more => format!("{} and {more} more", first.join(" ")),
    }
}

#[cfg(test)]
mod tests {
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
