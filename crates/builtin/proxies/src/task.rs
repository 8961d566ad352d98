//! The task of one directive, which sends the names in its files to the record table.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use portolan_file_watch::{FileTaskError, problems};
use portolan_memory::GrowthBudget;
use portolan_proto::Name;
use portolan_runtime::{Tasks, clock};
use portolan_source::RowSender;
use portolan_table::{HoldReason, LoadState, RecordChangeBatch, RecordRow, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};
use tracing::info;

use crate::reader::{ProxyReader, ReaderSettings};
use crate::site_table::{SiteGrouping, SiteLayers, SiteTable, SourceKey};
use crate::tree::NAME_BYTES;

/// The settings of a [`ProxyTask`].
#[derive(Debug)]
pub(crate) struct ProxyTaskSettings {
    pub(crate) reader: ReaderSettings,
    pub(crate) layers: SiteLayers,
    pub(crate) grouping: SiteGrouping,
    /// The time for which a name is still served after it has disappeared.
    pub(crate) hold: Duration,
    pub(crate) ttl: u32,
    /// Whether the names point to the public address, and exist while that is not known.
    pub(crate) awaits_public_address: bool,
}

/// The state of a running [`ProxyTask`].
#[derive(Clone, Debug)]
pub(crate) struct ProxyTaskHandle {
    /// The progress, which is complete once all files exist, have been parsed and are served.
    pub(crate) state: watch::Receiver<LoadState>,
    /// The files that cannot be parsed.
    pub(crate) broken: watch::Receiver<BTreeSet<Arc<str>>>,
    name_count: Arc<AtomicUsize>,
}

/// A task that keeps the rows of one directive in step with its files.
#[derive(Debug)]
pub(crate) struct ProxyTask {
    reader: ProxyReader,
    table: SiteTable,
    rows: RowSender,
    broken: watch::Sender<BTreeSet<Arc<str>>>,
    name_count: Arc<AtomicUsize>,
    /// The addresses that all names point to.
    addresses: watch::Receiver<Vec<IpAddr>>,
    hold: Duration,
    ttl: u32,
    awaits_public_address: bool,
}

impl ProxyTaskHandle {
    /// Checks that a second task has room for the names of this one, as it needs during a reload. The directive
    /// is `plugin`.
    pub(crate) fn ensure_room_for_successor(&self, plugin: &str) -> anyhow::Result<()> {
        GrowthBudget::check(self.name_count.load(Ordering::Relaxed) * NAME_BYTES)
            .with_context(|| format!("cannot apply the change of {plugin} without a restart"))
    }
}

impl ProxyTask {
    /// Starts the task. Its first batch has the rows of all files, and later ones only the changed sources.
    ///
    /// The task ends when it is cancelled or the receiver of `batches` is closed. It leaves its rows to the
    /// caller then.
    pub(crate) fn spawn(
        settings: ProxyTaskSettings,
        mut addresses: watch::Receiver<Vec<IpAddr>>,
        batches: mpsc::Sender<RecordChangeBatch>,
        tasks: &Tasks,
    ) -> ProxyTaskHandle {
        addresses.mark_unchanged();
        let task = Self {
            reader: ProxyReader::new(settings.reader),
            table: SiteTable::new(settings.layers, settings.grouping),
            rows: RowSender::new(batches),
            broken: watch::Sender::default(),
            name_count: Arc::default(),
            addresses,
            hold: settings.hold,
            ttl: settings.ttl,
            awaits_public_address: settings.awaits_public_address,
        };
        let handle = ProxyTaskHandle {
            state: task.rows.state(),
            broken: task.broken.subscribe(),
            name_count: Arc::clone(&task.name_count),
        };
        let target = task.reader.monitor().target();
        let first_load = task.rows.first_load();
        tasks.spawn(problems::supervise(target, first_load, task.run()));
        handle
    }

    /// Scans the files repeatedly, and returns the reason for stopping.
    async fn run(mut self) -> FileTaskError {
        let target = self.reader.monitor().target();
        let mut changed = BTreeSet::new();
        loop {
            let round = self.scan_and_publish(changed);
            if let Err(error) = problems::while_loading(&target, problems::SLOW_RELOAD, round).await
            {
                return error;
            }
            changed = tokio::select! {
                () = self.reader.wait_for_change() => BTreeSet::new(),
                () = clock::sleep_until(self.table.next_expiry()) => BTreeSet::new(),
                Ok(()) = self.addresses.changed() => self.table.keys().cloned().collect(),
            };
        }
    }

    /// Scans the files once, and sends the sources that this changes along with `changed`.
    async fn scan_and_publish(
        &mut self,
        mut changed: BTreeSet<SourceKey>,
    ) -> Result<(), FileTaskError> {
        if let Some(search) = self.reader.scan(self.table.served_names()).await? {
            self.name_count.store(search.name_count, Ordering::Relaxed);
            let hold = if search.lacks_room_for_hold {
                Duration::ZERO
            } else {
                self.hold
            };
            let mut replaced = self.table.replace(&search.sites, clock::now() + hold);
            if !replaced.is_empty() || self.rows.is_fresh() {
                let monitor = self.reader.monitor();
                info!(
                    plugin = monitor.target().plugin,
                    files = monitor.loaded_count(),
                    names = search.name_count,
                    "proxy's files loaded"
                );
            }
            changed.append(&mut replaced);
        }
        changed.append(&mut self.table.expire(clock::now()));
        self.broken.send_replace(self.reader.broken().clone());

        let addresses = self.addresses.borrow().clone();
        let changes = changed
            .into_iter()
            .map(|key| self.update(key, &addresses))
            .collect();
        self.rows
            .send(changes, self.load_state(&addresses))
            .await
            .map_err(|_| FileTaskError::NoReceiver)?;
        self.reader.watch().await;
        self.reader.save().await
    }

    fn load_state(&self, addresses: &[IpAddr]) -> LoadState {
        let lacks_address =
            addresses.is_empty() && !self.awaits_public_address && !self.table.is_empty();
        if lacks_address || !self.reader.has_read_required() {
            LoadState::Partial
        } else if self.reader.monitor().has_read_all() {
            LoadState::Complete
        } else {
            LoadState::Reduced
        }
    }

    /// Returns all rows of a source.
    fn update(&self, key: SourceKey, addresses: &[IpAddr]) -> SourceRecordsUpdate {
        let mut rows = Vec::new();
        if let Some(names) = self.table.names(&key) {
            for name in &names.active {
                rows.extend(self.address_rows(name, addresses));
                if addresses.is_empty() && self.awaits_public_address {
                    rows.push(RecordRow::placeholder(name.clone()));
                }
            }
            for (name, _) in &names.held {
                let held = self.address_rows(name, addresses);
                rows.extend(held.map(|row| row.held(HoldReason::Removed)));
            }
        }
        let (layer, source) = key;
        SourceRecordsUpdate {
            layer,
            source,
            rows,
        }
    }

    fn address_rows(&self, name: &Name, addresses: &[IpAddr]) -> impl Iterator<Item = RecordRow> {
        addresses.iter().map(|&address| RecordRow {
            owner: name.clone(),
            rdata: address.into(),
            ttl: self.ttl,
        })
    }
}
