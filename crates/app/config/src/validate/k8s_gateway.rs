//! Checks that `k8s_gateway` directives are consistent with the publishers of their block.

use portolan_corefile::diagnostic::Diagnostics;
use portolan_proto::Name;

use crate::directive::ServerBlock;

/// Warns of `publish_only` without a publisher, and of domains that no source can fill.
pub(crate) fn validate(block: &ServerBlock, sink: &mut Diagnostics) {
    for gateway in &block.k8s_gateway {
        if gateway.publish_only && block.publish.is_empty() {
            sink.warn(
                &gateway.position,
                "'publish_only' has no publisher: add 'publish' to the block",
            );
        }
    }
    // The labels of containers may name any domain.
    if block.has_publish_only() && block.docker_cluster.is_none() {
        warn_of_unread_domains(block, sink);
    }
}

fn warn_of_unread_domains(block: &ServerBlock, sink: &mut Diagnostics) {
    let gateways = block.k8s_gateway.iter().filter(|it| it.publish_only);
    let read: Vec<&Name> = gateways.flat_map(|it| &it.zones).collect();
    let own: Vec<&Name> = block.keys.iter().flat_map(|key| &key.zones).collect();
    for publish in &block.publish {
        let others = own.iter().filter(|_| publish.all_names);
        let zones: Vec<&Name> = read.iter().chain(others).copied().collect();
        let domains = publish.plan.scope.domains.iter().map(|it| &it.name);
        let mut unread: Vec<&Name> = domains.chain(&publish.zones).collect();
        unread.sort_unstable();
        unread.dedup();
        // Reverse zones are filled from the addresses of other names.
        unread.retain(|domain| {
            let text = domain.to_string();
            !text.ends_with("in-addr.arpa.") && !text.ends_with("ip6.arpa.")
        });
        unread.retain(|domain| {
            !zones
                .iter()
                .any(|it| domain.is_within(it) || it.is_within(domain))
        });
        for domain in unread {
            let message = format!(
                "no name in {domain} is published, because k8s_gateway does not read that zone: \
                 add it to the zones of k8s_gateway or of the server block, or write \
                 'k8s_gateway .'"
            );
            sink.warn(&publish.position, message);
        }
    }
}
