//! Applies the upstreams from the settings to the server blocks that ask for them.

use portolan_corefile::position::{Located, SourcePosition};
use portolan_forward::{
    ChoiceOverride, ForwardConfig, UpstreamChoice, UpstreamOrigin, UpstreamZone, apply_choices,
    overriding_line,
};
use portolan_proto::{Name, Qname, Rtype};

use crate::{ServerBlock, ValidatedConfig};

impl ValidatedConfig {
    /// Iterates over the blocks that have a `forward` directive with `settings`, each with the first such directive.
    pub fn blocks_with_upstream_settings(
        &self,
    ) -> impl Iterator<Item = (&ServerBlock, &Located<ForwardConfig>)> {
        self.blocks
            .iter()
            .filter_map(|block| Some((&block.value, block.forward_with_settings()?)))
    }

    /// Returns whether any block asks for the upstreams in the settings.
    pub fn takes_upstream_settings(&self) -> bool {
        self.blocks_with_upstream_settings().next().is_some()
    }

    /// Returns this configuration with those of the `choices` that it does not override.
    #[must_use]
    pub fn with_upstreams(&self, choices: &[UpstreamChoice]) -> Self {
        let mut config = self.clone();
        for block in &mut config.blocks {
            if block.forward_with_settings().is_some() {
                block.forward = self.forward_with_choices(block, choices);
            }
        }
        config
    }

    /// Returns the `forward` directives that one of its blocks has with these `choices`.
    pub fn forward_with_choices(
        &self,
        block: &ServerBlock,
        choices: &[UpstreamChoice],
    ) -> Vec<Located<ForwardConfig>> {
        let applied: Vec<_> = choices
            .iter()
            .filter(|choice| self.override_in(block, &choice.zone).is_none())
            .collect();
        apply_choices(&block.forward, &applied)
    }

    /// Returns why servers that are chosen for `zone` have no effect in any block.
    pub fn choice_override(&self, zone: &UpstreamZone) -> Option<ChoiceOverride> {
        let overrides: Vec<_> = self
            .blocks_with_upstream_settings()
            .map(|(block, _)| self.override_in(block, zone))
            .collect::<Option<_>>()?;
        overrides
            .into_iter()
            .next()
            .or(Some(ChoiceOverride::NotAsked))
    }

    fn override_in(&self, block: &ServerBlock, zone: &UpstreamZone) -> Option<ChoiceOverride> {
        if *zone == UpstreamZone::Public {
            let is_set = block.forward_with_settings()?.origin == UpstreamOrigin::Variable;
            return is_set.then_some(ChoiceOverride::Variable);
        }

        // A range counts only if none of its reverse zones is left.
        let positions: Vec<_> = zone
            .names()
            .iter()
            .map(|name| self.line_that_takes(block, name))
            .collect::<Option<_>>()?;
        positions.into_iter().next().map(ChoiceOverride::Line)
    }

    /// Returns the position of what keeps the names in `zone` from a further `forward` directive of `block`.
    fn line_that_takes(&self, block: &ServerBlock, zone: &Name) -> Option<SourcePosition> {
        let own_key = block
            .keys
            .iter()
            .find(|key| key.zones.iter().any(|own| zone.is_within(own)));
        let Some(own_key) = own_key else {
            // A block for a part of the zone forwards that part.
            let has_part = block.zones().any(|own| own.is_within(zone));
            return (!has_part).then(|| block.keys[0].position.clone());
        };

        let is_closer =
            |other: &Name| zone.is_within(other) && !block.zones().any(|own| own.is_within(other));
        let other_key = self
            .blocks
            .iter()
            .filter(|other| other.view.is_none() && other.bind == block.bind)
            .flat_map(|other| &other.keys)
            .filter(|key| key.scheme == own_key.scheme && key.port == own_key.port)
            .find(|key| key.zones.iter().any(is_closer));
        if let Some(key) = other_key {
            return Some(key.position.clone());
        }

        let qname = Qname::from(zone);
        let source = block
            .sources()
            .into_iter()
            .find(|source| source.holds_back(&qname, Rtype::A));
        match source {
            Some(source) => Some(source.position),
            None => overriding_line(&block.forward, zone).cloned(),
        }
    }
}

impl ServerBlock {
    /// Returns the first `forward` directive that has `settings`, or that comes from a setting.
    pub fn forward_with_settings(&self) -> Option<&Located<ForwardConfig>> {
        self.forward
            .iter()
            .find(|forward| forward.origin.takes_settings())
    }
}
