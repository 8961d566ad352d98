//! Finds the records of the table that have the public address, whatever their source.

use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_table::{Snapshot, Table};
use portolan_target::{Public, PublicRecord, RecordState};
use portolan_wan::Wan;
use tokio::sync::Notify;

use crate::addresses::of_rdata;
use crate::at_work::Layout;
use crate::builder::{BuilderHandle, Follower};

/// Tells of changes of the table.
#[derive(Default)]
struct Changes(Notify);

/// So many records are followed.
const MAX_RECORDS: usize = 100;

// === impl Changes ===

impl Follower for Changes {
    fn follow(&self) {
        self.0.notify_one();
    }
}

/// Tells `wan` of the records that the blocks of `layout` answer with, for ever.
pub(crate) async fn follow(
    wan: Wan,
    table: Arc<Table>,
    builder: BuilderHandle,
    layout: Arc<Layout>,
) {
    let mut names = Vec::new();
    for group in layout.sources.iter().filter_map(|it| it.tellers.pools()) {
        names.extend(
            group
                .public()
                .iter()
                .flat_map(|it| &it.names)
                .map(ToString::to_string),
        );
    }
    wan.prefer(names);
    let changes = Arc::new(Changes::default());
    builder
        .add_follower(Arc::<Changes>::downgrade(&changes))
        .await;
    let (mut before, mut records) = (None::<Arc<Snapshot>>, Vec::<PublicRecord>::new());
    loop {
        let (now, public) = (table.load_full(), *wan.public().borrow());
        now.changes_since(before.as_deref(), |name| {
            records.retain(|it| it.name.as_wire() != name);
            if records.len() < MAX_RECORDS
                && let Ok(name) = Name::from_wire(name)
            {
                records.extend(find(&name, &now, &layout, &public));
            }
        });
        wan.note_records("", &records);
        before = Some(now);
        changes.0.notified().await;
    }
}

/// The records of a name that have the public address.
fn find(name: &Name, snapshot: &Snapshot, layout: &Layout, public: &Public) -> Vec<PublicRecord> {
    let (holdings, mut records) = (snapshot.find(name.as_wire()), Vec::new());
    for block in &layout.blocks {
        let sets = block.layers.iter().flat_map(|it| holdings.rrsets(it.layer));
        for set in sets.filter(|set| matches!(set.rtype(), Rtype::A | Rtype::AAAA)) {
            let address = set.rdata().filter_map(of_rdata).find(|it| public.has(*it));
            records.extend(address.map(|address| PublicRecord {
                name: name.clone(),
                zone: block.zone.clone(),
                address,
                ttl: set.ttl(),
                state: RecordState::InSync,
                was_written: false,
            }));
        }
    }
    records
}
