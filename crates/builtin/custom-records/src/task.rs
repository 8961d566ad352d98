//! The task that copies the custom records from the settings to the record table.

use std::sync::Arc;

use portolan_household::Household;
use portolan_runtime::Tasks;
use portolan_runtime::clock::now;
use portolan_source::RowSender;
use portolan_state::SharedSettings;
use portolan_table::{LoadState, RecordChangeBatch, SourceRecordsUpdate, TableLayerId};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep_until;

use crate::rows::rows;
use crate::words::record_source;

/// The handle to the running source of one `custom-records` directive.
#[derive(Clone, Debug)]
pub struct CustomRecordSource {
    settings: SharedSettings,
    /// The version of the settings whose records are served.
    served: watch::Receiver<u64>,
    /// The progress, which is complete once the settings have been opened.
    pub state: watch::Receiver<LoadState>,
}

impl CustomRecordSource {
    /// Starts the task, whose rows belong to `layer`. It does not withdraw them when it is
    /// cancelled.
    pub fn spawn(
        settings: SharedSettings,
        layer: TableLayerId,
        table: mpsc::Sender<RecordChangeBatch>,
        tasks: &Tasks,
    ) -> Self {
        let served = watch::Sender::new(0);
        let mut sender = RowSender::new(table);
        let mut opened = settings.opened();
        let source = Self {
            state: sender.state(),
            served: served.subscribe(),
            settings,
        };
        let mut snapshots = source.settings.subscribe();
        tasks.spawn(async move {
            let mut current = Vec::new();
            loop {
                let is_open = *opened.borrow_and_update();
                let snapshot = Arc::clone(&snapshots.borrow_and_update());
                let version = snapshot.version();
                let read = tokio::task::spawn_blocking(move || {
                    let household = Household::of(&snapshot, now());
                    (rows(&household), household.next_end())
                });
                let Ok((rows, next_end)) = read.await else {
                    return;
                };
                let mut changes = Vec::new();
                if rows != current {
                    current.clone_from(&rows);
                    changes.push(SourceRecordsUpdate {
                        layer,
                        source: record_source(),
                        rows,
                    });
                }
                let reached = if is_open {
                    LoadState::Complete
                } else {
                    LoadState::Partial
                };
                if sender.send_and_wait(changes, reached).await.is_err() {
                    return;
                }
                served.send_replace(version);
                let wake_at = next_end.unwrap_or_else(now);
                tokio::select! {
                    Ok(()) = snapshots.changed() => {}
                    Ok(()) = opened.changed() => {}
                    () = sleep_until(wake_at.into()), if next_end.is_some() => {}
                    else => return,
                }
            }
        });
        source
    }

    /// Waits until queries see every change that this member has accepted so far, or until the
    /// source has stopped.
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
