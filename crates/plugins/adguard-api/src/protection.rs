//! The switches: the pause for all clients, and the options of the default group.

use portolan_household::group::default_name;
use portolan_household::pause::MAX_DURATION;
use serde::Deserialize;
use serde_json::json;

use crate::api::{ApiClient, ApiError, ApiResult};

/// The response of `/api/v1/block/state`.
#[derive(Deserialize)]
pub(crate) struct BlockState {
    pub(crate) paused_s: Option<u64>,
    pub(crate) filtering: bool,
    pub(crate) safe_search: bool,
    refresh_s: u64,
}

#[derive(Deserialize)]
struct ProtectionRequest {
    enabled: bool,
    /// The length of the pause in milliseconds.
    duration: Option<u64>,
}

#[derive(Deserialize)]
struct FilteringRequest {
    enabled: bool,
    /// The hours between two downloads of a list. Clients send back what they have read.
    interval: Option<u64>,
}

#[derive(Deserialize)]
struct SafeSearchRequest {
    enabled: bool,
}

impl BlockState {
    pub(crate) async fn read(client: &ApiClient<'_>) -> ApiResult<Self> {
        let detail = "this API needs a blocklist directive in a server block that has forward";
        client
            .get("block/state")
            .await?
            .ok_or_else(|| ApiError::new(404, detail))
    }

    /// Returns the time between two downloads of a list, in whole hours. It is rounded up, because
    /// clients read 0 as never.
    pub(crate) fn refresh_hours(&self) -> u64 {
        self.refresh_s.div_ceil(3_600)
    }
}

pub(crate) async fn set_protection(client: &ApiClient<'_>) -> ApiResult<()> {
    let ProtectionRequest { enabled, duration } = client.body()?;
    let (path, fields) = match (enabled, duration.filter(|duration| *duration > 0)) {
        (true, Some(_)) => {
            return Err(ApiError::new(
                400,
                "only a pause has a duration: leave it out",
            ));
        }
        (true, None) => ("block/resume", json!({"keep_others": true})),
        (false, duration) => {
            let seconds = duration.map_or(MAX_DURATION.as_secs(), |ms| ms.div_ceil(1_000));
            ("block/pause", json!({"duration": format!("{seconds}s")}))
        }
    };
    client.post(path, fields).await.map(drop)
}

pub(crate) async fn set_filtering(client: &ApiClient<'_>, state: &BlockState) -> ApiResult<()> {
    let FilteringRequest { enabled, interval } = client.body()?;
    if interval.is_some_and(|hours| hours != state.refresh_hours()) {
        let detail = "the interval cannot be changed here: set refresh in the Corefile's blocklist";
        return Err(ApiError::new(400, detail));
    }
    set_default_group(client, "filtering", enabled).await
}

pub(crate) async fn set_safe_search(client: &ApiClient<'_>) -> ApiResult<()> {
    let SafeSearchRequest { enabled } = client.body()?;
    set_default_group(client, "safe_search", enabled).await
}

async fn set_default_group(client: &ApiClient<'_>, option: &str, is_on: bool) -> ApiResult<()> {
    let fields = json!({"name": default_name().as_str(), option: is_on});
    client.post("block/groups/set", fields).await.map(drop)
}
