//! Serves the names of the host itself, in addition to those of its containers.

use std::net::IpAddr;

use portolan_host_network::HostAddressContext;
use portolan_proto::{Name, Rdata};
use portolan_table::{
    RecordChangeBatch, RecordRow, RecordSource, SourceRecordsUpdate, TableLayerId,
};
use tokio::sync::{mpsc, watch};

use crate::directive::DockerSettings;

/// Serves address records for this host under the directive's host name and under its name server
/// names, and updates them when the host's addresses change.
pub async fn serve_host_names(
    directive: &DockerSettings,
    servers: &[Name],
    mut host_ips: watch::Receiver<Vec<IpAddr>>,
    layer: TableLayerId,
    batches: mpsc::Sender<RecordChangeBatch>,
    context: &HostAddressContext,
) {
    let (name, servers) = (directive.host_name.clone(), servers.to_vec());
    if name.is_none() && servers.is_empty() {
        return;
    }
    let (ttl, has_reverse) = (directive.ttl, directive.reverse);
    let is_public = directive.host_is_public();
    let batch = move |addresses: &[IpAddr]| RecordChangeBatch {
        changes: vec![SourceRecordsUpdate {
            layer,
            source: RecordSource::Inline,
            rows: if is_public && addresses.is_empty() {
                name.iter()
                    .chain(&servers)
                    .cloned()
                    .map(RecordRow::placeholder)
                    .collect()
            } else {
                // The host's addresses resolve back only to its host name.
                let own = name
                    .iter()
                    .flat_map(|name| rows(name, addresses, ttl, has_reverse));
                let servers = servers.iter();
                let servers = servers.flat_map(|name| rows(name, addresses, ttl, false));
                own.chain(servers).collect()
            },
        }],
        ..RecordChangeBatch::default()
    };
    let first = batch(&host_ips.borrow_and_update());
    // If the table builder has stopped, the process is exiting anyway.
    drop(batches.send(first).await);
    let follow = async move {
        while host_ips.changed().await.is_ok() {
            let next = batch(&host_ips.borrow_and_update());
            drop(batches.send(next).await);
        }
    };
    context.tasks.spawn(follow);
}

/// Returns the address rows of a host name, and their PTR rows if `has_reverse` is set.
fn rows(name: &Name, addresses: &[IpAddr], ttl: u32, has_reverse: bool) -> Vec<RecordRow> {
    let mut rows = Vec::new();
    for &address in addresses {
        let mut add = |owner, rdata| rows.push(RecordRow { owner, rdata, ttl });
        add(name.clone(), Rdata::from(address));
        if has_reverse {
            add(Name::reverse(address), Rdata::Ptr(name.clone()));
        }
    }
    rows
}
