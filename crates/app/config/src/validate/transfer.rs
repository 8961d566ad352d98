//! Checks that a server block with `transfer` has zones to transfer.

use portolan_corefile::diagnostic::Diagnostics;
use portolan_corefile::zone::list;
use portolan_proto::Name;

use crate::directive::ServerBlock;

/// Warns about each `transfer` directive that covers none of the block's zones.
pub(crate) fn warn_without_zones(block: &ServerBlock, sink: &mut Diagnostics) {
    let files = block.file.iter().flat_map(|file| &file.zones);
    let synthesized = block
        .zone
        .iter()
        .flat_map(|zone| zone.zones.iter().chain(&zone.aliases));
    let secondaries = block.secondary.iter().flat_map(|copy| &copy.zones);
    let served: Vec<&Name> = files
        .chain(synthesized)
        .chain(secondaries)
        .chain(block.gateway_zones())
        .chain(block.plugins.zones())
        .collect();
    for transfer in &block.transfer {
        let is_within = |apex: &&Name| transfer.zones.iter().any(|zone| apex.is_within(zone));
        // The zones of `auto` are unknown until its directory is scanned.
        if block.auto.is_empty() && !served.iter().any(is_within) {
            let advice = block
                .plugins
                .iter()
                .find_map(|plugin| plugin.effects.zone_advice);
            let fix = advice.unwrap_or(
                "add 'zone' to build a zone from the local names, or 'file' to load a zone file",
            );
            let message = format!(
                "this block serves no zone within {}, so there is nothing to transfer: {fix}",
                list(&transfer.zones)
            );
            sink.warn(&transfer.position, message);
        }
    }
}
