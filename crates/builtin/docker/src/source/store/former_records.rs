//! Reads the records that release 0.3.0 has stored for each engine in `recovery/containers`.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use portolan_proto::Rdata;
use portolan_source::Item;
use portolan_table::{RecordRow, TableLayerId};
use serde::{Deserialize, Serialize};

use crate::facts::WorkloadKind;

/// The addresses of the host in an entry without records. Release 0.3.0 finds that it has lost this
/// address, and so does not conclude that the engine had no names.
pub(super) const NO_RECORDS: [IpAddr; 1] = [IpAddr::V4(Ipv4Addr::UNSPECIFIED)];

/// The records of a container or service in one layer. They stay in the file until their engine responds.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct FormerSource {
    kind: WorkloadKind,
    id: Box<str>,
    name: Box<str>,
    layer: FormerLayer,
    standby: bool,
    /// The owner of each record, and its address or the target of its alias.
    records: Box<[(Box<str>, Box<str>)]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FormerLayer {
    Explicit,
    Derived,
}

impl FormerSource {
    /// Converts the records of the engine at `url`. Their TTL is that of the configuration, and is not set.
    pub(super) fn to_item(
        &self,
        url: &Arc<str>,
        [explicit, derived]: [TableLayerId; 2],
    ) -> Option<Item> {
        let mut rows = Vec::new();
        for (owner, value) in &self.records {
            let rdata = match value.parse::<IpAddr>() {
                Ok(address) => address.into(),
                Err(_) => Rdata::Cname(value.parse().ok()?),
            };
            let row = RecordRow::new(owner.parse().ok()?, rdata, 0);
            rows.push(if self.standby { row.standby() } else { row });
        }
        let layer = match self.layer {
            FormerLayer::Explicit => explicit,
            FormerLayer::Derived => derived,
        };
        let source = self.kind.local_source(
            Arc::clone(url),
            Arc::from(&*self.id),
            Arc::from(&*self.name),
        );
        Some(Item::new(source, layer, rows))
    }
}
