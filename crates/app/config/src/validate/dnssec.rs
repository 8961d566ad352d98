//! Checks that the responses signed by a server block can be validated.

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_proto::Name;

use crate::directive::ServerBlock;

impl ServerBlock {
    /// Returns whether the block serves a zone with this apex, or would if `auto` found its file.
    pub fn may_have_zone(&self, apex: &Name) -> bool {
        let mut found = self.auto.iter().flat_map(|auto| &auto.zones);
        self.configured_zones().any(|zone| zone == apex) || found.any(|zone| apex.is_within(zone))
    }

    /// Returns the zones of `file`, `auto`, `secondary`, `zone`, `k8s_gateway` and plugins.
    pub fn configured_zones(&self) -> impl Iterator<Item = &Name> {
        let files = self.file.iter().map(|it| &it.zones);
        let found = self.auto.iter().map(|it| &it.zones);
        let secondaries = self.secondary.iter().map(|it| &it.zones);
        let synthesized = self.zone.iter().flat_map(|it| [&it.zones, &it.aliases]);
        files
            .chain(found)
            .chain(secondaries)
            .chain(synthesized)
            .flatten()
            .chain(self.gateway_zones())
            .chain(self.plugins.zones())
    }
}

/// Reports configurations whose responses would fail DNSSEC validation.
pub(crate) fn validate(block: &ServerBlock, sink: &mut Diagnostics) {
    let Some(dnssec) = &block.dnssec else {
        return;
    };
    for zone in &dnssec.zones {
        if !block.may_have_zone(zone) && !block.configured_zones().any(|it| it.is_within(zone)) {
            let advice = block
                .plugins
                .iter()
                .map(|directive| directive.effects)
                .filter(|effects| effects.zones.iter().any(|own| zone.is_within(own)))
                .find_map(|effects| effects.zone_advice);
            let fix = advice.unwrap_or(
                "write 'zone' for local names, 'file' for a zone file, or 'secondary' in place of \
                 'forward'",
            );
            let message = format!("this block has no zone {zone} to sign: {fix}");
            sink.error(ConfigError::plugin("dnssec", &dnssec.position, message));
        }
    }
    let files = block
        .file
        .iter()
        .map(|it| (&it.zones, &it.fallthrough, &it.position));
    let secondaries = block
        .secondary
        .iter()
        .map(|it| (&it.zones, &it.fallthrough, &it.position));
    let gateways = block
        .answering_gateways()
        .map(|it| (&it.zones, &it.fallthrough, &it.position));
    for (zones, fallthrough, position) in files.chain(secondaries).chain(gateways) {
        let is_open = |zone: &&Name| {
            let mut passed = fallthrough.iter().flat_map(|it| &it.zones);
            dnssec.covers(zone) && passed.any(|it| it.is_within(zone) || zone.is_within(it))
        };
        if let Some(zone) = zones.iter().find(is_open) {
            let message = format!(
                "{zone} is signed, but answers from later directives would be unsigned: remove \
                 'fallthrough'"
            );
            sink.error(ConfigError::plugin("dnssec", position, message));
        }
    }
    for template in &block.basic.template {
        let mut signed = block.configured_zones().filter(|zone| dnssec.covers(zone));
        let overlaps = |zone: &&Name| {
            template
                .zones
                .iter()
                .any(|it| it.is_within(zone) || zone.is_within(it))
        };
        if let Some(zone) = signed.find(overlaps) {
            let message = format!(
                "answers of 'template' within {zone} are not signed, so validating resolvers \
                 reject them: put the records into the zone"
            );
            sink.warn(&template.position, message);
        }
    }
}
