//! The table of clients.

use std::time::Duration;

use portolan_inspection::ClientItem;
use portolan_inspection::items::ClientNameOrigin;
use portolan_inspection::text::age::age;

use super::columns::table;

/// The number of addresses that a table shows for one client.
const MAX_SHOWN_ADDRESSES: usize = 3;

/// Formats clients as a table for a terminal.
pub(crate) fn show_clients(clients: &[ClientItem]) -> Vec<String> {
    let head = ["NAME", "ADDRESSES", "MAC", "SOURCE", "LAST QUERY"].map(str::to_owned);
    let rows: Vec<_> = std::iter::once(head)
        .chain(clients.iter().map(cells))
        .collect();
    table(&rows)
}

/// Returns the name, addresses, MAC address, source and last query as the cells of a table.
fn cells(client: &ClientItem) -> [String; 5] {
    let mut addresses = client
        .addresses
        .iter()
        .take(MAX_SHOWN_ADDRESSES)
        .cloned()
        .collect::<Vec<_>>()
        .join(" ");
    if client.addresses.len() > MAX_SHOWN_ADDRESSES {
        let more = client.addresses.len() - MAX_SHOWN_ADDRESSES;
        addresses.push_str(&format!(" and {more} more"));
    }
    let source = client.source.as_ref().map(|source| match source {
        ClientNameOrigin::LocalPtr => "local PTR record".to_owned(),
        ClientNameOrigin::Host => "host name".to_owned(),
        ClientNameOrigin::SameMac => "same MAC address".to_owned(),
        ClientNameOrigin::UpstreamPtr => "upstream PTR record".to_owned(),
        other => other.to_string(),
    });
    let source = source.as_deref();
    let last_query = client.idle_s.map_or_else(
        || "none since the start".to_owned(),
        |seconds| format!("{} ago", age(Duration::from_secs(seconds))),
    );
    let addresses = Some(addresses.as_str()).filter(|text| !text.is_empty());
    let name = client.name.as_deref();
    let mac = client.mac.as_deref();
    [name, addresses, mac, source, Some(last_query.as_str())]
        .map(|cell| cell.unwrap_or("-").to_owned())
}
