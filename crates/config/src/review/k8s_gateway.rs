//! Whether anybody hears a `k8s_gateway` that answers no queries.

use crate::diagnostic::Sink;
use crate::directive::ServerBlock;

/// Warns of `publish_only` in a block without a publisher.
pub(crate) fn review(block: &ServerBlock, sink: &mut Sink) {
    for gateway in &block.k8s_gateway {
        if gateway.publish_only && block.publish.is_empty() {
            sink.warn(
                &gateway.position,
                "'publish_only' has no publisher: add 'publish' to the block",
            );
        }
    }
}
