//! Checks that queries can reach the keys of `etcd`.

use portolan_config::{ServerBlock, ZonePrecedence};
use portolan_corefile::diagnostic::Diagnostics;
use portolan_proto::Name;

use crate::directive::{EtcdDirective, PLUGIN};

/// Warns about each zone of `etcd` for which another directive answers every query first.
pub(crate) fn validate(block: &ServerBlock, sink: &mut Diagnostics) {
    let directives = block.plugins.get::<EtcdDirective>();
    let precedence = ZonePrecedence::<EtcdDirective> {
        directive: PLUGIN,
        // With `exact`, the keys of all directives become part of the zone.
        zones: |etcd| if etcd.is_exact { &[] } else { &etcd.zones },
        hides_subzones: true,
        hides: |earlier, _| earlier.fallthrough.is_none(),
        remedy: "add 'fallthrough' there, or remove one",
    };
    precedence.check(directives, sink);
    for etcd in directives.iter().filter(|it| !it.is_exact) {
        for zone in &etcd.zones {
            let closest = block
                .configured_zones()
                .filter(|apex| zone.is_within(apex))
                .max_by_key(|apex| apex.label_count());
            if let Some(apex) = closest.filter(|apex| !falls_through(block, apex, zone)) {
                let message = format!(
                    "the zone {apex} of this block answers first, so the keys for {zone} are never \
                     used: add 'exact' to serve them as part of a zone"
                );
                sink.warn(&etcd.position, message);
            }
        }
    }
}

/// Returns whether the directive of the zone `apex` passes any unknown names within `zone` on.
fn falls_through(block: &ServerBlock, apex: &Name, zone: &Name) -> bool {
    let files = block.file.iter().map(|it| (&it.zones, &it.fallthrough));
    let secondaries = block
        .secondary
        .iter()
        .map(|it| (&it.zones, &it.fallthrough));
    let gateways = block
        .answering_gateways()
        .map(|it| (&it.zones, &it.fallthrough));
    files
        .chain(secondaries)
        .chain(gateways)
        .filter(|(zones, _)| zones.contains(apex))
        .flat_map(|(_, fallthrough)| fallthrough.iter().flat_map(|it| &it.zones))
        .any(|passed| passed.is_within(zone) || zone.is_within(passed))
}
