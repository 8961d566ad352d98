//! The `dns64` directive: synthesizes IPv6 addresses for names that only have IPv4 addresses.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_server::Dns64Filter;
use portolan_server::Families;
use portolan_server::ResponseFilter;

/// Returns a factory for the block's DNS64 filter, given the listener label for its metrics.
/// Returns `None` if the block has no `dns64`.
pub(super) fn response_filter(
    block: &ServerBlock,
    families: &Families,
) -> Option<impl Fn(&str) -> Arc<dyn ResponseFilter> + use<>> {
    let from = block.dns64.as_ref()?.value;
    let families = families.clone();
    Some(move |listener: &str| -> Arc<dyn ResponseFilter> {
        let (all, ipv4) = (from.translate_all, from.allow_ipv4);
        Arc::new(Dns64Filter::new(
            from.prefix,
            all,
            ipv4,
            &families,
            listener,
        ))
    })
}
