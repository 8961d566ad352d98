//! Says which DNS name a named client has.

use portolan_clients::ClientName;
use portolan_device_names::{DEVICE, DeviceNameSource};
use portolan_proto::Name;
use portolan_source::SourceInspector as _;
use portolan_table::RecordServingStatus;

use crate::records::hidden::TableRecordsOfName;
use crate::records::owner::{describe, owner};
use crate::records::type_and_value;
use crate::view::ServerView;

impl ServerView {
    /// Returns sentences with the DNS name of a client, or with the reason why it lacks that. Returns `None` if the
    /// configuration names no devices, or the client has no IDs. It waits for the changes that were accepted so far.
    pub async fn describe_dns_name(&self, client: ClientName) -> Option<String> {
        let config = self.active_config.load().clone();
        let source: &DeviceNameSource = config
            .sources
            .iter()
            .find_map(|source| source.inspector.get())?;
        source.catch_up().await;
        let name = source.name_of(client)?;
        let shown = without_dot(&name);

        let rows = self.builder.explain(name.clone()).await?;
        let records = TableRecordsOfName {
            snapshot: &self.server.table().load_full(),
            owner: &name,
            all: &rows,
        };
        let is_own = |row: &&RecordServingStatus| {
            let (kind, details) = describe(&row.source);
            *kind == DEVICE && details.name() == client.as_str()
        };
        let has_own_rows = rows.iter().any(|row| is_own(&row));
        let reason = source
            .inventory()?
            .items_without(&name)
            .into_iter()
            .find(|(item, ..)| *item.name == *client.as_str());
        if !has_own_rows && reason.is_none() {
            return None;
        }

        // Another member may still serve what this one has just replaced.
        let served = rows
            .iter()
            .filter(|row| records.for_all_blocks(&config, row).is_none())
            .min_by_key(|row| !is_own(row));
        Some(match (served, reason) {
            (Some(row), _) if is_own(&row) => {
                let (_, address) = type_and_value(&row.rdata);
                format!("Its DNS name is {shown}. That points to {address}.")
            }
            (Some(row), _) => {
                let holder = owner(&row.source, &self.host()).phrase();
                format!("The DNS name {shown} belongs to {holder}.")
            }
            (None, Some((_, why, remedy))) => {
                format!("It lacks the DNS name {shown}, because {why}. {remedy}")
            }
            (None, None) => format!(
                "Its DNS name {shown} is not served. For the cause, run portolan explain {shown}."
            ),
        })
    }
}

fn without_dot(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}
