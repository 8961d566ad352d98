//! A client for the HTTP admin endpoints of a test node.

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::NodeHost;
use crate::exposition;
use crate::http::HttpRequest;

/// One entry of a node's `/members` response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEntry {
    /// The member's ID.
    pub id: String,
    /// The member's node name.
    pub name: String,
    /// The member's address, if known.
    pub address: Option<String>,
    /// The membership state.
    pub state: String,
    /// The number of records held for the member.
    pub records: u64,
    /// Whether the member's records are served.
    pub served: bool,
    /// Whether the initial synchronization with the member has finished.
    pub complete: bool,
}

impl MemberEntry {
    fn from_json(value: &Value) -> anyhow::Result<Self> {
        let text = |key: &str| {
            value
                .get(key)
                .and_then(Value::as_str)
                .map(str::to_owned)
                .with_context(|| format!("{key} in {value}"))
        };
        let flag = |key: &str| {
            value
                .get(key)
                .and_then(Value::as_bool)
                .with_context(|| format!("{key} in {value}"))
        };
        Ok(Self {
            id: text("id")?,
            name: text("name")?,
            address: text("address").ok(),
            state: text("state")?,
            records: value
                .get("records")
                .and_then(Value::as_u64)
                .with_context(|| format!("records in {value}"))?,
            served: flag("served")?,
            complete: flag("complete")?,
        })
    }
}

/// Sends an HTTP GET to a node's admin address and returns the status and body.
pub(super) fn get(host: &NodeHost, path: &str) -> anyhow::Result<(u16, String)> {
    let response = host.enter(|| HttpRequest::get(path).send_to(host.admin))?;
    Ok((response.status, String::from_utf8(response.body)?))
}

/// Fetches a node's member list.
pub(super) fn members(host: &NodeHost) -> anyhow::Result<Vec<MemberEntry>> {
    let (status, body) = get(host, "/members")?;
    ensure!(status == 200, "/members: {status} {body}");
    let value: Value = serde_json::from_str(&body).with_context(|| body.clone())?;
    let list = value.as_array().context("/members is no array")?;
    list.iter().map(MemberEntry::from_json).collect()
}

/// Fetches a node's metrics and sums the series of `name` that have all of `labels`.
pub(super) fn metric(host: &NodeHost, name: &str, labels: &[&str]) -> anyhow::Result<f64> {
    let (status, body) = get(host, "/metrics")?;
    ensure!(status == 200, "/metrics: {status}");
    exposition::sum(&body, name, labels)
}
