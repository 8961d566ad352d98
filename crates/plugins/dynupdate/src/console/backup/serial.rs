//! Keeps the serial of a restored zone above those that the server of the backup may have served.

use std::sync::Arc;

use portolan_admin::error::RequestError;
use portolan_backup::{Backup, BackupZone, RestoreStep};
use portolan_proto::Name;
use portolan_runtime::BoxFuture;
use portolan_runtime::clock::{unix_seconds, wall_time};
use portolan_server::OtherZoneSources;
use portolan_zone::{newest, seconds_since_2026};

use crate::DynamicZone;
use crate::store::blocking;

struct SerialStep {
    served: Arc<dyn OtherZoneSources>,
    apex: Name,
    serial: u32,
}

/// Returns the step that raises the serial, unless the backup says nothing about it. That server may
/// have run until now, with a new serial in every second.
pub(super) fn step(
    zone: &DynamicZone,
    backup: &Backup,
    saved: &BackupZone,
    is_seeded: bool,
) -> Option<Box<dyn RestoreStep>> {
    let created_at = backup.created_at().unwrap_or_else(wall_time);
    let created = unix_seconds(created_at);
    let now = unix_seconds(created_at.max(wall_time()));
    let base = if is_seeded {
        saved.serial_base.or(saved.serial)
    } else {
        None
    };
    let by_clock = base.map(|base| base.wrapping_add(seconds_since_2026(now)));
    let leading = saved
        .served_serial
        .map(|serial| serial.wrapping_add(now.wrapping_sub(created)));
    Some(Box::new(SerialStep {
        served: zone.served()?,
        apex: zone.apex().clone(),
        serial: by_clock.into_iter().chain(leading).reduce(newest)?,
    }))
}

impl RestoreStep for SerialStep {
    fn apply(&self) -> BoxFuture<'_, Result<(), RequestError>> {
        let served = Arc::clone(&self.served);
        let apex = self.apex.clone();
        let serial = self.serial;
        Box::pin(async move {
            // The task fails only if the runtime is shutting down.
            drop(blocking(move || served.pass_serial(&apex, serial)).await);
            Ok(())
        })
    }

    fn undo(&self) -> BoxFuture<'_, bool> {
        // A serial never falls, and a higher one does no harm.
        Box::pin(std::future::ready(true))
    }
}
