//! Remembers container names across a restart.
//!
//! After a power cut no process knows the names, and a router would cache the public answers for
//! them. Each engine has an [`ItemStore`] with its [`records`], which are held until it lists its containers.
//!
//! The file `recovery/containers` has all names that were local lately, also those of other members, which
//! only shorten the TTL of forwarded answers. It also has the [recreated](crate::recreated) containers, about
//! which the engine knows nothing, and the networks of the reverse proxies, which may start later than the
//! containers behind them.
//!
//! The server works without the files, so a failure to read or write one raises no problem. Stored
//! records are never offered to publishers.

mod format;
mod former_records;
mod records;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use portolan_proto::{Name, is_reverse};
use portolan_runtime::Tasks;
use portolan_runtime::clock::{time_of_day, uptime};
use portolan_source::{ItemStore, StoredCopy, WritePace};
use portolan_state::{RecoveryFile, StateDirectory};
use portolan_table::writer::TableBuilderHandle;
use portolan_table::{EarlierNames, LoadState, RecordTable, SourceKind, TableLayerId};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use self::format::{StoredEngine, StoredNames};
use self::records::MAX_RECORD_DAYS;
use crate::reports::problems::PLUGIN;
use crate::source::DockerHandle;
use crate::source::watcher::WatcherRequest;
use crate::words::{CONTAINER, SERVICE};

/// The inputs of the task that stores and restores the names of one `docker-cluster` directive.
pub struct NameStore {
    /// The directory of the files.
    pub directory: StateDirectory,
    /// The identity of the directive's server block, which a reload may change.
    pub block: watch::Receiver<String>,
    /// The name of this host, which tells its records from those in a copied file.
    pub node: String,
    /// The directive's engines.
    pub engines: Vec<DockerHandle>,
    /// Whether a reload has started the directive, whose engines then inherit newer records.
    pub is_reloaded: bool,
    /// The layers of the directive's explicit and derived names.
    pub layers: [TableLayerId; 2],
    /// All layers of the directive, including those that only other members fill.
    pub served_layers: Vec<TableLayerId>,
    /// The table that contains these layers.
    pub table: Arc<RecordTable>,
    /// The writer of that table.
    pub builder: TableBuilderHandle,
}

/// The time after the host's boot during which other hosts and containers may still be starting.
const BOOT_TIME: Duration = Duration::from_mins(10);

/// The time that an engine gets to list its containers before the stored ones are served.
const LIST_WAIT: Duration = Duration::from_millis(250);

/// The delay between a change and its write, which collects a burst of changes.
const WRITE_DELAY: Duration = Duration::from_secs(2);

static KINDS: [&SourceKind; 2] = [&CONTAINER, &SERVICE];

/// Held while the file is updated, because all directives share it.
static UPDATING: Mutex<()> = Mutex::new(());

impl NameStore {
    /// Starts the task. The returned flag is set once queries see what was stored.
    pub fn spawn(self, tasks: &Tasks) -> watch::Receiver<bool> {
        let (restored, is_restored) = watch::channel(false);
        let own_tasks = tasks.clone();
        tasks.spawn(async move {
            self.restore(&own_tasks).await;
            restored.send_replace(true);
            if self.directory.path().is_some() {
                self.save_changes().await;
            }
        });
        is_restored
    }

    async fn restore(&self, tasks: &Tasks) {
        let deadline = Instant::now() + LIST_WAIT;
        let (stored, is_complete) = self.read().await.unwrap_or_default();
        for engine in &self.engines {
            let config = &engine.config;
            // The watcher gets these before it connects, which it does once the recreated containers are restored.
            if !self.is_reloaded
                && let Some(networks) = stored.proxies(&config.member, &self.node)
            {
                let request = WatcherRequest::RecallProxies(networks.clone());
                drop(engine.requests.send(request).await);
            }
            config.recreated.restore(stored.recreated(&config.member));
        }
        let [layer, _] = self.layers;
        let builder = self.builder.clone();
        let names = stored.names();
        if !names.is_empty() {
            builder
                .recall_earlier_names(layer, EarlierNames::Known(names))
                .await;
        }
        // Soon after a boot, containers whose names were not stored may still be about to start.
        if !is_complete
            && let Some(rest_of_boot) = uptime().and_then(|time| BOOT_TIME.checked_sub(time))
        {
            builder
                .recall_earlier_names(layer, EarlierNames::Unknown)
                .await;
            tasks.spawn(async move {
                sleep(rest_of_boot).await;
                builder
                    .recall_earlier_names(layer, EarlierNames::Known(Vec::new()))
                    .await;
            });
        }
        let block = self.block.borrow().clone();
        for (engine, store) in self.engines.iter().zip(self.record_stores(&block)) {
            // If the common file has records, release 0.3.0 ran last, because this one removes them there.
            let url = &engine.config.member;
            let mut copy =
                stored.former_records(&block, url, &self.node, self.layers, time_of_day());
            if copy.is_none() {
                copy = store.read(Some(MAX_RECORD_DAYS)).await;
            }
            let Some(copy) = copy else {
                continue;
            };
            // After a reload, the engine inherits rows that are newer than the stored ones.
            if self.is_reloaded {
                let is_whole = records::is_whole(&copy, &engine.config);
                engine.knows_earlier_names.send_replace(is_whole);
            } else {
                restore_engine(engine.clone(), copy, deadline, tasks).await;
            }
        }
    }

    /// Returns the content of the common file, and whether the last run can have stored all its names there.
    async fn read(&self) -> Option<(StoredNames, bool)> {
        let file = self.file();
        let path = file.path()?;
        self.directory.wait_for_final_user().await;
        let read = move || {
            let stored = file.read();
            let is_complete = (stored.is_some() || !path.exists()) && file.is_writable();
            (stored.unwrap_or_default(), is_complete)
        };
        spawn_blocking(read).await.ok()
    }

    async fn save_changes(&self) {
        let mut changes = self.builder.change_log().count();
        let mut block = self.block.borrow().clone();
        let mut stores = self.record_stores(&block);
        let mut pace = WritePace::default();
        loop {
            sleep(WRITE_DELAY).await;
            pace.wait().await;
            if *self.block.borrow() != block {
                block.clone_from(&self.block.borrow());
                stores = self.record_stores(&block);
            }
            changes.mark_unchanged();
            // The records of an engine that is away are stored when it is back.
            let mut absent: Vec<_> = self
                .engines
                .iter()
                .map(|engine| engine.connected.clone())
                .collect();
            absent.retain(|connected| !*connected.borrow());
            let mut recreations: FuturesUnordered<_> = self
                .engines
                .iter()
                .map(|engine| engine.config.recreated.next_change())
                .collect();
            if self.save(block.clone(), &mut stores).await {
                pace.note_write();
            }
            let mut returns: FuturesUnordered<_> = absent.iter_mut().map(has_returned).collect();
            tokio::select! {
                Some(true) = returns.next() => {}
                Some(()) = recreations.next() => {}
                // The log shows neither a new address of a name, nor a disk that has room again.
                _ = timeout(WritePace::INTERVAL, changes.changed()) => {}
            }
        }
    }

    /// Brings the files up to date. Returns whether any differed.
    async fn save(&self, block: String, stores: &mut [ItemStore]) -> bool {
        let time = time_of_day();
        let mut have_records_changed = false;
        let mut engines = Vec::new();
        for (engine, store) in self.engines.iter().zip(stores) {
            let config = &engine.config;
            let host_ips = config.host_ips.borrow().clone();
            // A host that shuts down may lose its engine or its address first.
            let is_current = *engine.connected.borrow() && !host_ips.is_empty();
            if is_current && let Some(snapshot) = engine.snapshot().await {
                let items = records::to_store(snapshot.items());
                have_records_changed |= store.write(items, &host_ips).await.unwrap_or(true);
                let stored = StoredEngine::new(&self.node, time)
                    .with_recreated(config.recreated.all())
                    .with_proxies(snapshot.proxy_networks);
                engines.push((config.member.to_string(), stored));
            }
        }

        let file = self.file();
        let table = self.table.load_full();
        let layers = self.served_layers.clone();
        let update = move || {
            let names = table
                .names_in(&layers)
                .filter(|name| !is_reverse(name))
                .filter_map(|name| Name::from_wire(name).ok());
            let _updating = UPDATING.lock();
            let mut stored = file.read().unwrap_or_default();
            let has_changed = stored.update(block, names, engines, time);
            if has_changed && let Err(error) = file.write(&stored) {
                tracing::debug!(plugin = PLUGIN, %error, "cannot store the names of containers");
            }
            has_changed
        };
        spawn_blocking(update).await.unwrap_or_default() || have_records_changed
    }

    /// Returns the store for the records of each engine.
    fn record_stores(&self, block: &str) -> Vec<ItemStore> {
        self.engines
            .iter()
            .map(|engine| {
                let identity = [PLUGIN, block, &engine.config.member, &self.node];
                ItemStore::new(&self.directory, &identity, &KINDS, &self.layers)
            })
            .collect()
    }

    fn file(&self) -> RecoveryFile<StoredNames> {
        RecoveryFile::new(&self.directory, "containers")
    }
}

async fn has_returned(connected: &mut watch::Receiver<bool>) -> bool {
    connected
        .wait_for(|is_connected| *is_connected)
        .await
        .is_ok()
}

/// Passes the stored records to an engine's watcher, and again whenever the host's addresses change
/// before the first list. A host that boots may not have its addresses yet.
async fn restore_engine(
    engine: DockerHandle,
    stored: StoredCopy,
    deadline: Instant,
    tasks: &Tasks,
) {
    let mut ready = engine.ready.clone();
    let first_attempt = ready.wait_for(|state| *state != LoadState::Starting);
    drop(timeout_at(deadline, first_attempt).await);
    let mut host_ips = engine.config.host_ips.clone();
    restore_rows(&engine, &stored).await;
    tasks.spawn(async move {
        loop {
            tokio::select! {
                biased;
                _ = ready.wait_for(|state| *state == LoadState::Complete) => return,
                Ok(()) = host_ips.changed() => {}
            }
            restore_rows(&engine, &stored).await;
        }
    });
}

async fn restore_rows(engine: &DockerHandle, stored: &StoredCopy) {
    let is_whole = records::is_whole(stored, &engine.config);
    let items = records::to_serve(stored, &engine.config);
    engine
        .call(|done| WatcherRequest::Restore(items, done))
        .await;
    engine.knows_earlier_names.send_replace(is_whole);
}
