//! The task of one directive, which reports the sites in its files to the inventory.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_file_watch::{FileTaskError, problems};
use portolan_runtime::{Tasks, clock};
use portolan_sites::{AddressPolicy, ProxyHost};
use portolan_source::{
    Inventory, InventoryEdit, InventorySettings, NameSource, SourceContext, SourceServices,
};
use portolan_table::LoadState;
use tokio::sync::watch;
use tracing::info;

use crate::container::FactsByPath;
use crate::decision::{SiteOutcome, decide_all};
use crate::items::ItemSettings;
use crate::reader::{ProxyReader, ReaderSettings};
use crate::report;
use crate::store::former_sites;
use crate::tree::SiteSearch;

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
    /// The sites. Their progress is complete once all files exist, have been parsed and are served.
    pub(crate) inventory: Inventory,
    /// The files that cannot be parsed.
    pub(crate) broken: watch::Receiver<BTreeSet<Arc<str>>>,
    /// The facts about the proxies, for the task that follows this one.
    pub(crate) facts: watch::Receiver<FactsByPath>,
}

/// A task that keeps the items of one directive in step with its files.
#[derive(Debug)]
pub(crate) struct ProxyTask {
    reader: ProxyReader,
    inventory: Inventory,
    items: ItemSettings,
    addresses: SiteAddresses,
    broken: watch::Sender<BTreeSet<Arc<str>>>,
    facts: watch::Sender<FactsByPath>,
    /// The result of the last search that was reported.
    last_list: Option<ListSummary>,
}

#[derive(Clone, Copy, Debug)]
struct ListSummary {
    has_sites: bool,
    lacks_address: bool,
}

/// Returns the settings for the inventory of a directive of type `S`.
pub(crate) fn inventory_settings<S: NameSource>(reader: &ReaderSettings) -> InventorySettings {
    InventorySettings {
        // A proxy goes on with its last good configuration for as long as a file is broken.
        marks_doubt: false,
        max_stored_days: None,
        separate_groups: reader
            .monitor
            .paths
            .iter()
            .map(|path| path.as_str().into())
            .collect(),
        ..InventorySettings::of::<S>(reader.store_variant(), Some(report::no_memory))
    }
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

impl ProxyTask {
    /// Starts the inventory and the task of a directive.
    pub(crate) async fn start(
        settings: InventorySettings,
        reader: ReaderSettings,
        items: ItemSettings,
        addresses: SiteAddresses,
        context: &SourceContext<'_>,
    ) -> anyhow::Result<ProxyTaskHandle> {
        let inventory = Inventory::start(settings, context).await?;
        if context.predecessor.is_none() {
            former_sites::take_over(&inventory, &reader, items, context).await?;
        }
        Ok(Self::new(inventory, reader, items, addresses).spawn(&context.tasks))
    }

    pub(crate) fn new(
        inventory: Inventory,
        reader: ReaderSettings,
        items: ItemSettings,
        addresses: SiteAddresses,
    ) -> Self {
        Self {
            reader: ProxyReader::new(reader).with_inventory(inventory.clone()),
            inventory,
            items,
            addresses,
            broken: watch::Sender::default(),
            facts: watch::Sender::default(),
            last_list: None,
        }
    }

    /// Runs the task until it is cancelled.
    pub(crate) fn spawn(self, tasks: &Tasks) -> ProxyTaskHandle {
        let handle = ProxyTaskHandle {
            inventory: self.inventory.clone(),
            broken: self.broken.subscribe(),
            facts: self.facts.subscribe(),
        };
        let target = self.reader.monitor().target();
        let mut state = self.inventory.load_state();
        let first_load =
            async move { drop(state.wait_for(|state| *state > LoadState::Starting).await) };
        tasks.spawn(problems::supervise(target, first_load, self.run()));
        handle
    }

    /// Scans the files repeatedly, and returns the reason for stopping.
    async fn run(mut self) -> FileTaskError {
        let target = self.reader.monitor().target();
        loop {
            let round = self.scan_and_report();
            if let Err(error) = problems::while_loading(&target, problems::SLOW_RELOAD, round).await
            {
                return error;
            }
            tokio::select! {
                () = self.reader.wait_for_change() => {}
                () = clock::sleep_until(self.inventory.retry_at()) => self.reader.request_search(),
                () = self.addresses.changed() => self.reader.request_search(),
            }
        }
    }

    /// Scans the files once, and reports what this changes.
    async fn scan_and_report(&mut self) -> Result<(), FileTaskError> {
        let search = self.reader.scan().await?;
        self.facts.send_replace(self.reader.facts());
        self.broken.send_replace(self.reader.broken().clone());
        self.report(search);
        self.reader.watch().await;
        self.reader.save().await
    }

    fn report(&mut self, search: Option<SiteSearch>) {
        let inventory = self.inventory.clone();
        let mut edit = inventory.edit();
        if let Some(search) = search {
            self.report_sites(search, &mut edit);
        }
        let is_in_doubt = self.reader.doubts();
        edit.forget_earlier(|site| !is_in_doubt(site));
        edit.advance(self.load_state());
    }

    /// Applies the rules to the sites of a search, and replaces the items with them.
    fn report_sites(&mut self, mut search: SiteSearch, edit: &mut InventoryEdit<'_>) {
        let usual = self.addresses.usual.borrow_and_update().clone();
        let own: Vec<_> = self
            .addresses
            .own
            .iter_mut()
            .flat_map(|own| own.borrow_and_update().clone())
            .collect();
        edit.set_host_addresses(&usual);

        // A search that was cut short may lack any site, so it must not replace an earlier list.
        if search.was_cut_short() {
            edit.note_lack_of_memory();
            if self.last_list.is_some_and(|list| list.has_sites) {
                return;
            }
        }

        let host = ProxyHost {
            usual: &usual,
            own: &own,
            policy: &self.addresses.policy,
        };
        let outcomes = decide_all(&mut search.sites, |root| self.reader.network(root), &host);
        let lacks_address = |outcome: &SiteOutcome| match outcome {
            SiteOutcome::Served(addresses) => addresses.is_empty(),
            SiteOutcome::LeftOut(_) | SiteOutcome::Ignored => false,
        };
        let earlier_list = self.last_list.replace(ListSummary {
            has_sites: !search.sites.is_empty(),
            lacks_address: outcomes.iter().any(lacks_address),
        });
        edit.replace(self.items.items(&search.sites, outcomes));

        if edit.has_changes() || earlier_list.is_none() {
            let monitor = self.reader.monitor();
            info!(
                plugin = monitor.target().plugin,
                files = monitor.loaded_count(),
                names = search.name_count,
                "proxy's files loaded"
            );
        }
    }

    fn load_state(&self) -> LoadState {
        let lacks_address = self.last_list.is_some_and(|list| list.lacks_address)
            && !self.items.awaits_public_address;
        if lacks_address || !self.reader.has_read_required() {
            LoadState::Partial
        } else if self.reader.monitor().has_read_all() {
            LoadState::Complete
        } else {
            LoadState::Reduced
        }
    }
}
