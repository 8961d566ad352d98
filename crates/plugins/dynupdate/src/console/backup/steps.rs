//! Divides the restore of a zone into commits. A database takes it in one, but etcd limits the size
//! of a transaction.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use portolan_admin::error::RequestError;
use portolan_backup::{BackupZone, RestoreStep, invalid_entry};
use portolan_runtime::BoxFuture;

use super::parse::SavedNames;
use crate::console::zones::ListedDynamicZone;
use crate::records::ZoneRecords;
use crate::store::format::stored_size;
use crate::update::ChangeRequest;
use crate::update::restore::RestoredNames;
use crate::{ChangeOrigin, DynamicZone};

struct ZoneStep {
    zone: DynamicZone,
    origin: Arc<ChangeOrigin>,
    before: Arc<RestoredNames>,
    after: Arc<RestoredNames>,
    /// Whether a step of this zone could not be undone. The others then do not wait for its store.
    has_undo_failed: Arc<AtomicBool>,
}

/// Returns the steps that give the `changed` names their new RRsets.
pub(super) fn split(
    zone: &DynamicZone,
    saved: &BackupZone,
    changed: SavedNames,
    current: &ZoneRecords,
    origin: &Arc<ChangeOrigin>,
) -> Result<Vec<Box<dyn RestoreStep>>, RequestError> {
    let store = zone.shared.store_properties;
    let mut commits = Vec::<SavedNames>::new();
    let mut bytes = 0;
    for (name, sets) in changed {
        // The commit that undoes this one must fit as well.
        let new_size = stored_size(&name, &sets) + store.name_overhead;
        let old_size = stored_size(&name, &current.rrsets(&name)) + store.name_overhead;
        if new_size > store.max_bytes {
            return Err(invalid_entry(
                &name.to_string(),
                "its records are too large for etcd",
            ));
        }
        let size = new_size.max(old_size);
        bytes += size;
        match commits.last_mut() {
            Some(last) if last.len() < store.max_names && bytes <= store.max_bytes => {
                last.insert(name, sets);
            }
            _ => {
                commits.push([(name, sets)].into());
                bytes = size;
            }
        }
    }

    let has_undo_failed = Arc::default();
    let step = |names: SavedNames| -> Box<dyn RestoreStep> {
        let old = names
            .keys()
            .map(|name| (name.clone(), current.rrsets(name)))
            .collect();
        Box::new(ZoneStep {
            zone: zone.clone(),
            origin: Arc::clone(origin),
            before: Arc::new(RestoredNames {
                names: old,
                ..RestoredNames::default()
            }),
            after: Arc::new(RestoredNames {
                names,
                serial: saved.serial,
                serial_base: saved.serial_base,
            }),
            has_undo_failed: Arc::clone(&has_undo_failed),
        })
    };
    Ok(commits.into_iter().map(step).collect())
}

impl ZoneStep {
    async fn write(&self, names: &Arc<RestoredNames>) -> Result<(), RequestError> {
        let request = ChangeRequest::Restore(Arc::clone(names));
        let result = self
            .zone
            .submit(request, Arc::clone(&self.origin), Ok(()))
            .await;
        let zone = ListedDynamicZone {
            handle: &self.zone,
            blocks: Vec::new(),
        };
        result.map(drop).map_err(|refusal| zone.failure(refusal))
    }
}

impl RestoreStep for ZoneStep {
    fn apply(&self) -> BoxFuture<'_, Result<(), RequestError>> {
        Box::pin(self.write(&self.after))
    }

    fn undo(&self) -> BoxFuture<'_, bool> {
        Box::pin(async {
            let has_failed = self.has_undo_failed.load(Ordering::Relaxed)
                || self.write(&self.before).await.is_err();
            self.has_undo_failed.store(has_failed, Ordering::Relaxed);
            !has_failed
        })
    }
}
