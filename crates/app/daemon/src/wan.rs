//! Finds the records in the table that contain the public address, whatever their source.

use std::sync::Arc;

use portolan_inspection::ActiveConfigSnapshot;
use portolan_proto::{Name, Rtype, address_from_rdata};
use portolan_table::writer::{TableBuilderHandle, TableObserver};
use portolan_table::{RecordTable, TableSnapshot};
use portolan_targets::{PublicAddressRecord, PublicAddresses, RecordSyncState};
use portolan_wan::WanMonitor;
use tokio::sync::Notify;

/// Wakes a task when the record table changes.
#[derive(Default)]
struct TableChangeNotifier(Notify);

/// The maximum number of records containing the public IP address that are tracked.
const MAX_RECORDS: usize = 100;

impl TableObserver for TableChangeNotifier {
    fn on_table_change(&self) {
        self.0.notify_one();
    }
}

/// Keeps `wan` informed of the served records that contain the public address. Never returns.
pub(crate) async fn track_records(
    wan: WanMonitor,
    table: Arc<RecordTable>,
    builder: TableBuilderHandle,
    layout: Arc<ActiveConfigSnapshot>,
) {
    let mut names = Vec::new();
    for group in layout.sources.iter().filter_map(|it| it.inspector.pools()) {
        names.extend(
            group
                .public()
                .iter()
                .flat_map(|it| &it.names)
                .map(ToString::to_string),
        );
    }
    wan.prefer(names);
    let changes = Arc::new(TableChangeNotifier::default());
    builder
        .add_observer(Arc::<TableChangeNotifier>::downgrade(&changes))
        .await;
    let mut before: Option<Arc<TableSnapshot>> = None;
    let mut records: Vec<PublicAddressRecord> = Vec::new();
    loop {
        let now = table.load_full();
        let public = *wan.public().borrow();
        now.changes_since(before.as_deref(), |name| {
            records.retain(|it| it.name.as_wire() != name);
            if records.len() < MAX_RECORDS
                && let Ok(name) = Name::from_wire(name)
            {
                records.extend(find(&name, &now, &layout, &public));
            }
        });
        wan.update_records("", &records);
        before = Some(now);
        changes.0.notified().await;
    }
}

/// Returns the records of a name that contain the public address.
fn find(
    name: &Name,
    snapshot: &TableSnapshot,
    layout: &ActiveConfigSnapshot,
    public: &PublicAddresses,
) -> Vec<PublicAddressRecord> {
    let entries = snapshot.find(name.as_wire());
    let mut records = Vec::new();
    for block in &layout.blocks {
        let sets = block
            .layers
            .iter()
            .flat_map(|local| entries.rrsets(local.layer))
            .filter(|set| matches!(set.rtype(), Rtype::A | Rtype::AAAA));
        for set in sets {
            let address = set
                .rdata()
                .filter_map(address_from_rdata)
                .find(|it| public.has(*it));
            records.extend(address.map(|address| PublicAddressRecord {
                name: name.clone(),
                zone: block.zone.clone(),
                address,
                ttl: set.ttl(),
                state: RecordSyncState::InSync,
                was_written: false,
            }));
        }
    }
    records
}
