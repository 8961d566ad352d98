//! Whether the servers of a `zone` have addresses.

use crate::diagnostic::Diagnostics;
use crate::directive::ServerBlock;

/// Warns of servers that have no address, because nothing here tells that of this host.
pub(crate) fn validate(block: &ServerBlock, sink: &mut Diagnostics) {
    if block.docker_cluster.is_some() {
        return;
    }
    for zone in &block.zone {
        if let Some(server) = zone.own_servers().first() {
            let message = format!(
                "{server} has no address unless another directive knows it, and secondaries need one: \
                 write 'ns {server} ADDRESS' into the braces"
            );
            sink.warn(&zone.position, message);
        }
    }
}
