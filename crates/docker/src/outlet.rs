//! Where decisions leave: changes to the table, words to the log, numbers to
//! the metrics.

use std::sync::Arc;

use portolan_feed::Wish;
use portolan_feed::Wishes;
use portolan_proto::Name;
use portolan_table::Batch;
use portolan_table::Change;
use portolan_table::Source;
use tokio::sync::mpsc;
use tokio::sync::watch;

use crate::config::Config;
use crate::fault_report::FaultReport;
use crate::inventory::Inventory;
use crate::inventory::Notice;
use crate::metrics::Families;
use crate::model::Action;
use crate::model::Kind;
use crate::names::Names;
use crate::shown::shown;

/// How many names a log line shows.
const MAX_SHOWN: usize = 10;

/// Where decisions leave.
#[derive(Debug)]
pub(crate) struct Outlet {
    /// The engine, for metrics and logs.
    endpoint: String,
    /// To the table.
    changes: mpsc::Sender<Batch>,
    /// To publishers.
    wishes: Option<Wishes>,
    /// Numbers.
    metrics: Families,
    /// How far the first sync has come.
    state: Arc<watch::Sender<SyncState>>,
    /// Whether the engine is in reach.
    connected: watch::Sender<bool>,
    host_users: watch::Sender<usize>,
    /// What this engine adds to the gauges.
    share: Share,
    faults: FaultReport,
}

/// How far the first sync has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncState {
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
struct Share {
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
pub(crate) struct TableGone;

// === impl Outlet ===

impl Outlet {
    /// An outlet for one engine.
    pub(crate) fn new(
        config: &Config,
        changes: mpsc::Sender<Batch>,
        metrics: Families,
        state: watch::Sender<SyncState>,
        connected: watch::Sender<bool>,
    ) -> Self {
        let endpoint = config.endpoint.to_string();
        let state = Arc::new(state);
        let outlet = Self {
            endpoint,
            changes,
            wishes: config.wishes.clone(),
            host_users: config.host_users.clone(),
            metrics,
            state,
            connected,
            share: Share::default(),
            faults: FaultReport::default(),
        };
        // The series exist from the start.
        outlet.share_out(Share::default());
        outlet
    }

    /// Hands wishes to publishers.
    pub(crate) fn wish(&self, wishes: &mut Vec<(Source, Vec<Wish>)>) {
        for (source, wishes) in wishes.drain(..) {
            if let Some(all) = &self.wishes {
                all.note(&source, wishes);
            }
        }
    }

    /// Hands changes to the table. Cancel safe: all of them, or none.
    ///
    /// # Errors
    ///
    /// If nobody takes them.
    pub(crate) async fn send(&self, changes: Vec<Change>) -> Result<(), TableGone> {
        if changes.is_empty() {
            return Ok(());
        }
        self.changes
            .send(Batch {
                changes,
                published: None,
            })
            .await
            .map_err(|_| TableGone)
    }

    /// Hands the last changes of the first sync to the table, and declares it
    /// done once they, and all before them, are visible.
    ///
    /// # Errors
    ///
    /// If nobody takes them.
    pub(crate) async fn send_first(&self, changes: Vec<Change>) -> Result<(), TableGone> {
        let state = Arc::clone(&self.state);
        let published = Box::new(move || {
            state.send_replace(SyncState::Synced);
        });
        let batch = Batch {
            changes,
            published: Some(published),
        };
        self.changes.send(batch).await.map_err(|_| TableGone)
    }

    /// Says what people want to know. What `is_initial` will be summed up.
    pub(crate) fn tell(&self, notices: Vec<Notice>, is_initial: bool) {
        for notice in notices {
            match notice {
                Notice::Started { name, hostnames } if is_initial => tracing::debug!(
                    plugin = "docker-cluster",
                    endpoint = self.endpoint.as_str(),
                    "container {} found with hostnames: [{}]",
                    shown(&name),
                    listing(&hostnames)
                ),
                notice => self.tell_one(Kind::Container, notice),
            }
        }
    }

    /// Says one thing of a container or a service.
    fn tell_one(&self, kind: Kind, notice: Notice) {
        let endpoint = self.endpoint.as_str();
        match notice {
            Notice::Started { name, hostnames } => tracing::info!(
                plugin = "docker-cluster",
                endpoint,
                "{kind} {} started with hostnames: [{}]",
                shown(&name),
                listing(&hostnames)
            ),
            Notice::Stopped { name, hostnames } => tracing::info!(
                plugin = "docker-cluster",
                endpoint,
                "{kind} {} stopped, removed hostnames: [{}]",
                shown(&name),
                listing(&hostnames)
            ),
            Notice::OfService(notice) => self.tell_one(Kind::Service, *notice),
        }
    }

    /// Counts an event.
    pub(crate) fn count_event(&self, action: Action) {
        self.metrics.former_events.inc();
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
    pub(crate) fn gauge(&mut self, is_connected: bool, inventory: &Inventory) {
        self.faults
            .update(inventory.faults(), &self.endpoint, &self.metrics);
        self.connected.send_if_modified(|before| {
            let was_connected = std::mem::replace(before, is_connected);
            was_connected != is_connected
        });
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        let share = Share {
            connected: i64::from(is_connected),
            containers: number(inventory.container_count()),
            names: number(inventory.name_count()),
            mislabeled: number(inventory.mislabeled_count()),
            uses_host: inventory.uses_host(),
        };
        self.share_out(share);
        self.share = share;
    }

    /// Notes that the first attempt failed.
    pub(crate) fn first_attempt_failed(&self) {
        self.state.send_if_modified(|state| {
            let is_first = *state == SyncState::Starting;
            if is_first {
                *state = SyncState::Failed;
            }
            is_first
        });
    }

    /// Adds to the gauges what changed since the last time.
    fn share_out(&self, share: Share) {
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

impl Drop for Outlet {
    fn drop(&mut self) {
        self.share_out(Share::default());
    }
}

/// Names for a log line: the first ones, and how many more there are.
fn listing(names: &Names) -> String {
    let plain = |name: Name| name.to_string().trim_end_matches('.').to_owned();
    let first: Vec<String> = names.iter().take(MAX_SHOWN).map(plain).collect();
    match names.len().saturating_sub(MAX_SHOWN) {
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
        assert_eq!(listing(&Names::new(&names[..2])), "n0.x n1.x");
        assert!(listing(&Names::new(&names)).ends_with("n9.x and 2 more"));
        assert_eq!(listing(&Names::new(&[])), "");
    }
}
