//! Decides which records of an engine are stored, and which of the stored ones are still valid.

use portolan_proto::Rdata;
use portolan_source::{Item, ItemStore, StoredCopy};
use portolan_table::HoldReason;

use crate::config::DockerConfig;
use crate::naming::screening::is_outside;

/// The age in days after which records are no longer served.
pub(super) const MAX_RECORD_DAYS: u64 = ItemStore::USUAL_MAX_DAYS;

/// The number of records that are stored for an engine. The estimate of a container's memory relies on it.
pub(super) const MAX_RECORDS: usize = 16_384;

/// Returns the first items without their PTR rows, as far as they have at most [`MAX_RECORDS`] rows.
pub(super) fn to_store(items: impl Iterator<Item = Item>) -> impl Iterator<Item = Item> {
    let mut room = MAX_RECORDS;
    items.map_while(move |mut item| {
        item.rows.retain(|row| !matches!(row.rdata, Rdata::Ptr(_)));
        room = room.checked_sub(item.rows.len())?;
        Some(item)
    })
}

/// Returns whether no record is lost, because the host still has all of the stored addresses.
pub(super) fn is_whole(stored: &StoredCopy, config: &DockerConfig) -> bool {
    let current = config.host_ips.borrow();
    stored
        .host_addresses
        .iter()
        .all(|address| current.contains(address))
}

/// Returns the items with held rows, without those that the host's present addresses or the
/// configuration contradict. A host that has none of the stored addresses gets no items.
pub(super) fn to_serve(stored: &StoredCopy, config: &DockerConfig) -> Vec<Item> {
    let current = config.host_ips.borrow();
    let lost: Vec<_> = stored
        .host_addresses
        .iter()
        .filter(|address| !current.contains(address))
        .map(|address| Rdata::from(*address))
        .collect();
    if lost.len() == stored.host_addresses.len() {
        return Vec::new();
    }
    let settings = &config.settings;
    let mut items = stored.items.clone();
    for item in &mut items {
        item.rows.retain(|row| {
            !lost.contains(&row.rdata) && !is_outside(&row.owner, &settings.allowed_zones)
        });
        for row in &mut item.rows {
            row.ttl = settings.ttl;
            *row = row.clone().held(HoldReason::SourceAway);
        }
    }
    items
}
