//! The task that follows the settings and the neighbor table, and gives the devices to the inventory.

use std::sync::Arc;

use portolan_clients::{ClientName, NeighborReader};
use portolan_household::Household;
use portolan_proto::Name;
use portolan_runtime::clock;
use portolan_source::machines::MachineNaming;
use portolan_source::{Inventory, ItemList, SourceContext, SourceInspector};
use portolan_state::{SettingsSnapshot, SharedSettings};
use portolan_table::{LoadState, RecordTable, TableLayerId};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use crate::devices::{Devices, names_of};

/// The handle to the running source of one `device-names` directive.
#[derive(Debug)]
pub struct DeviceNameSource {
    naming: MachineNaming,
    inventory: Inventory,
    settings: SharedSettings,
    /// The version of the settings whose devices are served.
    served: watch::Receiver<u64>,
}

struct DeviceTask {
    naming: MachineNaming,
    inventory: Inventory,
    layer: TableLayerId,
    table: Arc<RecordTable>,
    devices: Devices,
    neighbors: NeighborReader,
}

impl DeviceNameSource {
    pub(crate) fn spawn(
        naming: MachineNaming,
        inventory: Inventory,
        context: &SourceContext<'_>,
    ) -> Self {
        let settings = context.services.settings.clone();
        let (serving, served) = watch::channel(0);
        let task = DeviceTask {
            naming: naming.clone(),
            inventory: inventory.clone(),
            layer: context.layer(),
            table: Arc::clone(&context.services.table),
            devices: Devices::default(),
            neighbors: NeighborReader::default(),
        };
        context.tasks.spawn(task.run(settings.clone(), serving));
        Self {
            naming,
            inventory,
            settings,
            served,
        }
    }

    /// Returns the first DNS name for which a client of this name asks.
    pub fn name_of(&self, client: ClientName) -> Option<Name> {
        names_of(client, &self.naming).into_iter().next()
    }

    /// Waits until queries see every change that this member has accepted so far, or until the source has stopped.
    pub async fn catch_up(&self) {
        let version = self.settings.snapshot().version();
        drop(
            self.served
                .clone()
                .wait_for(|served| *served >= version)
                .await,
        );
    }
}

impl SourceInspector for DeviceNameSource {
    fn inventory(&self) -> Option<&Inventory> {
        Some(&self.inventory)
    }
}

impl DeviceTask {
    async fn run(mut self, settings: SharedSettings, served: watch::Sender<u64>) {
        let mut opened = settings.opened();
        let mut snapshots = settings.subscribe();
        // The stored names stay for as long as the settings cannot be read.
        if !*opened.borrow() {
            self.inventory.edit().advance(LoadState::Partial);
        }
        loop {
            let is_open = *opened.borrow_and_update();
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            let version = snapshot.version();
            if is_open {
                self.read_devices(snapshot).await;
            }
            self.inventory.served().await;
            served.send_replace(version);
            tokio::select! {
                Ok(()) = snapshots.changed() => {}
                Ok(()) = opened.changed() => {}
                () = self.follow(), if is_open => {}
                else => return,
            }
        }
    }

    async fn read_devices(&mut self, snapshot: Arc<SettingsSnapshot>) {
        let Ok(household) = spawn_blocking(move || Household::of(&snapshot, clock::now())).await
        else {
            return;
        };
        // This makes the stored items known.
        drop(self.inventory.edit());
        let clients = household.clients().iter().map(|stored| &stored.value);
        self.devices.replace(clients, &self.naming, |source| {
            self.inventory.last_known(self.layer, source)
        });
        self.locate();
        self.report();
    }

    /// Keeps the items current while the settings stay the same. Never returns.
    async fn follow(&mut self) {
        loop {
            let is_retry = tokio::select! {
                () = clock::tick(NeighborReader::INTERVAL), if self.devices.have_macs() => false,
                () = clock::sleep_until(self.inventory.retry_at()) => true,
            };
            if self.locate() || is_retry {
                self.report();
            }
        }
    }

    /// Returns whether the addresses of any device have changed.
    fn locate(&mut self) -> bool {
        if !self.devices.have_macs() {
            return false;
        }
        let now = clock::now();
        let hints = |name: &Name| self.table.load().addresses(name.as_wire());
        self.neighbors
            .round(now, |view| self.devices.locate(hints, view, now))
    }

    fn report(&self) {
        self.inventory.edit().apply(ItemList {
            items: self.devices.items(&self.naming, self.layer),
            reached: LoadState::Complete,
        });
    }
}
