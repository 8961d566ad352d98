//! The sites in the files of the reverse proxies of all hosts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::RecordProvenance;
use crate::items::ServiceState;
use crate::services::{ServiceItem, has_all_words};

/// A name in the files of a reverse proxy.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Site")]
pub struct SiteItem {
    /// The name, without a final dot.
    pub name: String,
    /// The addresses of the proxy.
    pub addresses: Vec<String>,
    /// Its probable URL. Only authorized requests receive it.
    pub url: Option<String>,
    /// The proxy, with the host, the file and the line.
    pub owner: RecordProvenance,
    /// The reason why the name does not point to the proxy, if it does not.
    pub reason: Option<String>,
    /// Whether a rule gives the site no name, because the proxy does not serve it to the LAN, or serves it
    /// without TLS while another has TLS. That is no fault.
    #[serde(default)]
    pub left_out: bool,
}

impl SiteItem {
    /// Returns whether each word of `search` is part of one of its fields, ignoring case.
    pub(super) fn matches(&self, search: &str) -> bool {
        let fields = [&self.name, &self.owner.host, &self.owner.kind]
            .into_iter()
            .chain(&self.addresses)
            .chain(&self.owner.file);
        has_all_words(fields, search)
    }

    pub(super) fn rank(&self) -> impl Ord + use<'_> {
        (!self.owner.here, &self.owner.host, &self.name)
    }
}

impl From<ServiceItem> for SiteItem {
    fn from(service: ServiceItem) -> Self {
        Self {
            left_out: service.state == ServiceState::LeftOut,
            name: service.name.unwrap_or_default(),
            addresses: service.addresses,
            url: service.url,
            owner: service.owner,
            reason: service.reason,
        }
    }
}
