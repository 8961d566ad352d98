//! Checks that TSIG keys are consistent across server blocks and that all key references resolve.

use std::collections::BTreeMap;

use portolan_corefile::diagnostic::{ConfigError, Diagnostics};
use portolan_corefile::position::Located;
use portolan_proto::Name;
use portolan_tsig::TsigKey;

use crate::directive::ServerBlock;

impl ServerBlock {
    /// Returns whether any directive of the block refers to a TSIG key.
    pub fn references_tsig_keys(&self) -> bool {
        self.tsig_key_references().next().is_some()
    }

    /// Returns the TSIG key names that the block refers to, each with the names of the referring
    /// directive and property.
    fn tsig_key_references(
        &self,
    ) -> impl Iterator<Item = (&'static str, &'static str, &Located<Name>)> {
        let to = self
            .transfer
            .iter()
            .flat_map(|transfer| &transfer.to)
            .filter_map(|to| Some(("transfer", "key", to.key.as_ref()?)));
        let from = self
            .secondary
            .iter()
            .flat_map(|copied| &copied.primaries)
            .filter_map(|from| Some(("secondary", "key", from.key.as_ref()?)));
        let plugins = self.plugins.iter().flat_map(|directive| {
            directive
                .effects
                .tsig_keys
                .into_iter()
                .map(move |(property, key)| (directive.name, property, key))
        });
        to.chain(from).chain(plugins)
    }
}

/// Checks that each key name has only one secret, and that every referenced key is defined.
pub(crate) fn check_together(blocks: &[Located<ServerBlock>], sink: &mut Diagnostics) {
    let mut known: BTreeMap<&Name, &Located<TsigKey>> = BTreeMap::new();
    let keys = blocks
        .iter()
        .filter_map(|block| block.tsig.as_ref())
        .flat_map(|tsig| &tsig.keys);
    for key in keys {
        let first = known.entry(key.name()).or_insert(key);
        if **first != *key {
            let message = format!(
                "the key {} has a different secret or algorithm at {}: rename one of the two keys",
                key.name(),
                first.position
            );
            sink.error(ConfigError::plugin("tsig", &key.position, message));
        }
    }
    let named = blocks.iter().flat_map(|block| block.tsig_key_references());
    for (plugin, property, name) in named.filter(|(.., name)| !known.contains_key(&name.value)) {
        let message = format!(
            "no TSIG key is named '{}': '{property}' takes the name of a key, not its secret; \
             define the key with 'tsig {{ secret NAME SECRET }}'",
            name.value
        );
        sink.error(ConfigError::plugin(plugin, &name.position, message));
    }
}
