//! Serves the names of the host itself, in addition to those of its containers.

use std::net::IpAddr;

use portolan_config as config;
use portolan_proto::Name;
use portolan_proto::Rdata;
use portolan_table::ChangeBatch;
use portolan_table::RecordRow;
use portolan_table::RecordSource;
use portolan_table::SourceChange;
use tokio::sync::watch;

use super::super::context::SourceContext;

/// Serves the directive's host name and the host's name server names, following its addresses for
/// the lifetime of the source.
pub(super) async fn serve(
    directive: &config::DockerCluster,
    servers: &[Name],
    mut host_ips: watch::Receiver<Vec<IpAddr>>,
    context: &SourceContext<'_>,
) {
    let (name, servers) = (directive.host_name.clone(), servers.to_vec());
    if name.is_none() && servers.is_empty() {
        return;
    }
    let (ttl, has_reverse, layer) = (directive.ttl, directive.reverse, context.layer);
    let is_public = !directive.host.public.is_empty();
    let batch = move |addresses: &[IpAddr]| ChangeBatch {
        changes: vec![SourceChange {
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
        published: None,
    };
    let batches = context.parts.builder.batches();
    let first = batch(&host_ips.borrow_and_update());
    // If the table builder has stopped, the process is exiting anyway.
    drop(batches.send(first).await);
    let follow = async move {
        while host_ips.changed().await.is_ok() {
            let next = batch(&host_ips.borrow_and_update());
            drop(batches.send(next).await);
        }
    };
    let follow = context.stop.clone().run_until_cancelled_owned(follow);
    context.parts.tasks.spawn(follow);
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
