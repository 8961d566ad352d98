//! Makes a request wait until the shared settings are complete.

use std::time::Duration;

use portolan_state::SharedSettings;

use crate::error::{RequestError, failure};

/// The time for which a member that has just started waits for the settings of the others.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Fails unless this server knows all settings, from its own file and from other members.
pub async fn wait_for_settings(settings: &SharedSettings) -> Result<(), RequestError> {
    settings
        .ensure_loaded()
        .await
        .map_err(|error| failure(503, error))?;
    wait_for_members(settings).await
}

/// Fails unless this server has received the settings of the other members.
pub async fn wait_for_members(settings: &SharedSettings) -> Result<(), RequestError> {
    let synced = tokio::time::timeout(SYNC_TIMEOUT, async {
        while settings.is_incomplete() {
            tokio::time::sleep(SYNC_POLL_INTERVAL).await;
        }
    });
    let detail = "this member is still receiving the settings of the others: try again, or use another member";
    synced.await.map_err(|_| failure(503, detail))
}
