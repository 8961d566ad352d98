//! Checks that `k8s_gateway` directives are consistent with the publishers of their block.

use portolan_corefile::diagnostic::Diagnostics;

use crate::directive::ServerBlock;

/// Warns of `publish_only` without a publisher.
pub(crate) fn validate(block: &ServerBlock, sink: &mut Diagnostics) {
    for gateway in &block.k8s_gateway {
        if gateway.publish_only && !block.publishes() {
            sink.warn(
                &gateway.position,
                "'publish_only' has no publisher: add 'publish' to the block",
            );
        }
    }
}
