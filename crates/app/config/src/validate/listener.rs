//! Detects listener settings that are overridden by an earlier server block.

use std::collections::BTreeMap;

use portolan_corefile::diagnostic::{Diagnostics, IgnoredDirectiveExtent};
use portolan_corefile::key::ServerBlockScheme;
use portolan_corefile::position::Located;

use crate::directive::ServerBlock;
use crate::overlap::bind_targets;

/// Warns about each listener-wide directive that is ignored because another server block on the
/// same listener sets it differently.
pub(crate) fn check(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    compare("proxyproto", None, |it| &it.proxyproto, blocks, sink);
    compare("timeouts", None, |it| &it.timeouts, blocks, sink);
    compare("multisocket", None, |it| &it.multisocket, blocks, sink);
    compare(
        "https",
        Some(ServerBlockScheme::Https),
        |it| &it.https,
        blocks,
        sink,
    );
    compare(
        "quic",
        Some(ServerBlockScheme::Quic),
        |it| &it.quic,
        blocks,
        sink,
    );
}

/// Compares one directive across the server blocks that share a listener, and warns if it differs.
/// `scheme` limits the check to listeners of that transport.
fn compare<T: PartialEq>(
    name: &'static str,
    scheme: Option<ServerBlockScheme>,
    directive: fn(&ServerBlock) -> &Option<Located<T>>,
    blocks: &[Located<ServerBlock>],
    sink: &mut Diagnostics,
) {
    let mut used = BTreeMap::new();
    for block in blocks {
        let Some(own) = directive(block) else {
            continue;
        };
        let targets = bind_targets(block);
        let keys = block
            .keys
            .iter()
            .filter(|key| scheme.is_none_or(|wanted| wanted == key.scheme));
        for key in keys {
            for target in &targets {
                let listener = (key.scheme, key.port, target.clone());
                let first = *used.entry(listener).or_insert(own);
                if !std::ptr::eq(first, own) && first != own {
                    let message = format!(
                        "this '{name}' has no effect on port {}: the one at {} applies to all \
                         blocks of the listener; make the two equal, or use another port",
                        key.port, first.position
                    );
                    sink.warn_ignored(name, IgnoredDirectiveExtent::Whole, &own.position, message);
                }
            }
        }
    }
}
