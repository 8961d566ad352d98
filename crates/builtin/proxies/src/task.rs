//! The task of one directive, which sends the names in its files to the record table.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use portolan_file_watch::{FileTaskError, problems};
use portolan_memory::GrowthBudget;
use portolan_runtime::{Tasks, clock};
use portolan_sites::{AddressPolicy, ProxyHost};
use portolan_source::{LeftOutSite, RowSender, SourceServices};
use portolan_table::{HoldReason, LoadState, RecordChangeBatch, RecordRow, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};
use tracing::info;

use crate::container::FactsByPath;
use crate::decision::DecidedSites;
use crate::reader::{ProxyReader, ReaderSettings};
use crate::site_table::{SiteGrouping, SiteLayers, SiteName, SiteTable, SourceKey};
use crate::tree::{NAME_BYTES, SiteSearch};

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

/// The current addresses from which the sites get theirs.
#[derive(Debug)]
pub(crate) struct SiteAddresses {
    /// The addresses that names point to by default.
    pub(crate) usual: watch::Receiver<Vec<IpAddr>>,
    /// The detected and the second addresses of this host.
    pub(crate) own: [watch::Receiver<Vec<IpAddr>>; 2],
    pub(crate) policy: AddressPolicy,
}

/// The state of a running [`ProxyTask`].
#[derive(Clone, Debug)]
pub(crate) struct ProxyTaskHandle {
    /// The progress, which is complete once all files exist, have been parsed and are served.
    pub(crate) state: watch::Receiver<LoadState>,
    /// The files that cannot be parsed.
    pub(crate) broken: watch::Receiver<BTreeSet<Arc<str>>>,
    /// The sites to which a rule gives no name.
    pub(crate) left_out: watch::Receiver<Arc<[LeftOutSite]>>,
    /// The facts about the proxies, for the task that follows this one.
    pub(crate) facts: watch::Receiver<FactsByPath>,
    name_count: Arc<AtomicUsize>,
}

/// A task that keeps the rows of one directive in step with its files.
#[derive(Debug)]
pub(crate) struct ProxyTask {
    reader: ProxyReader,
    table: SiteTable,
    rows: RowSender,
    broken: watch::Sender<BTreeSet<Arc<str>>>,
    left_out: watch::Sender<Arc<[LeftOutSite]>>,
    facts: watch::Sender<FactsByPath>,
    name_count: Arc<AtomicUsize>,
    addresses: SiteAddresses,
    hold: Duration,
    ttl: u32,
    awaits_public_address: bool,
}

impl SiteAddresses {
    pub(crate) fn new(
        usual: watch::Receiver<Vec<IpAddr>>,
        policy: AddressPolicy,
        services: &SourceServices,
    ) -> Self {
        Self {
            usual,
            own: [
                services.detected_addresses.clone(),
                services.second_addresses.clone(),
            ],
            policy,
        }
    }

    /// Waits until some of the addresses differ from those that were last used. Cancel safe.
    async fn changed(&mut self) {
        let [detected, second] = &mut self.own;
        tokio::select! {
            Ok(()) = self.usual.changed() => {}
            Ok(()) = detected.changed() => {}
            Ok(()) = second.changed() => {}
            else => std::future::pending().await,
        }
    }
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
        addresses: SiteAddresses,
        batches: mpsc::Sender<RecordChangeBatch>,
        tasks: &Tasks,
    ) -> ProxyTaskHandle {
        let task = Self {
            reader: ProxyReader::new(settings.reader),
            table: SiteTable::new(settings.layers, settings.grouping),
            rows: RowSender::new(batches),
            broken: watch::Sender::default(),
            left_out: watch::Sender::default(),
            facts: watch::Sender::default(),
            name_count: Arc::default(),
            addresses,
            hold: settings.hold,
            ttl: settings.ttl,
            awaits_public_address: settings.awaits_public_address,
        };
        let handle = ProxyTaskHandle {
            state: task.rows.state(),
            broken: task.broken.subscribe(),
            left_out: task.left_out.subscribe(),
            facts: task.facts.subscribe(),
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
        loop {
            let round = self.scan_and_publish();
            if let Err(error) = problems::while_loading(&target, problems::SLOW_RELOAD, round).await
            {
                return error;
            }
            tokio::select! {
                () = self.reader.wait_for_change() => {}
                () = clock::sleep_until(self.table.next_expiry()) => {}
                () = self.addresses.changed() => self.reader.request_search(),
            }
        }
    }

    /// Scans the files once, and sends the sources that this changes.
    async fn scan_and_publish(&mut self) -> Result<(), FileTaskError> {
        let mut changed = match self.reader.scan(self.table.served_names()).await? {
            Some(search) => self.replace_sites(search),
            None => BTreeSet::new(),
        };
        changed.append(&mut self.table.expire(clock::now()));
        self.facts.send_replace(self.reader.facts());
        self.broken.send_replace(self.reader.broken().clone());

        let changes = changed.into_iter().map(|key| self.update(key)).collect();
        self.rows
            .send(changes, self.load_state())
            .await
            .map_err(|_| FileTaskError::NoReceiver)?;
        self.reader.watch().await;
        self.reader.save().await
    }

    /// Applies the rules to the sites of a search, and returns the sources that have changed.
    fn replace_sites(&mut self, search: SiteSearch) -> BTreeSet<SourceKey> {
        self.name_count.store(search.name_count, Ordering::Relaxed);
        let usual = self.addresses.usual.borrow_and_update().clone();
        let own: Vec<_> = self
            .addresses
            .own
            .iter_mut()
            .flat_map(|own| own.borrow_and_update().clone())
            .collect();
        let host = ProxyHost {
            usual: &usual,
            own: &own,
            policy: &self.addresses.policy,
        };
        let decided = DecidedSites::new(search.sites, |root| self.reader.network(root), &host);
        self.left_out.send_replace(decided.left_out.into());

        let hold = if search.lacks_room_for_hold {
            Duration::ZERO
        } else {
            self.hold
        };
        let changed = self.table.replace(&decided.served, clock::now() + hold);
        if !changed.is_empty() || self.rows.is_fresh() {
            let monitor = self.reader.monitor();
            info!(
                plugin = monitor.target().plugin,
                files = monitor.loaded_count(),
                names = search.name_count,
                "proxy's files loaded"
            );
        }
        changed
    }

    fn load_state(&self) -> LoadState {
        let lacks_address = !self.awaits_public_address && self.table.lacks_address();
        if lacks_address || !self.reader.has_read_required() {
            LoadState::Partial
        } else if self.reader.monitor().has_read_all() {
            LoadState::Complete
        } else {
            LoadState::Reduced
        }
    }

    /// Returns all rows of a source.
    fn update(&self, key: SourceKey) -> SourceRecordsUpdate {
        let mut rows = Vec::new();
        if let Some(names) = self.table.names(&key) {
            for served in &names.active {
                rows.extend(self.address_rows(served));
                if served.addresses.is_empty() && self.awaits_public_address {
                    rows.push(RecordRow::placeholder(served.name.clone()));
                }
            }
            for (served, _) in &names.held {
                let held = self.address_rows(served);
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

    fn address_rows(&self, served: &SiteName) -> impl Iterator<Item = RecordRow> {
        served.addresses.iter().map(|&address| RecordRow {
            owner: served.name.clone(),
            rdata: address.into(),
            ttl: self.ttl,
        })
    }
}
