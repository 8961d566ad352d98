//! The `tsig` directive.

use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_config::TsigRequirement;
use portolan_config::ValidatedConfig;
use portolan_server::TsigPolicy;
use portolan_tsig::TsigKeyring;

/// Collects the TSIG keys of all blocks. Every block may use any of them.
pub(crate) fn keys(config: &ValidatedConfig) -> Arc<TsigKeyring> {
    let directives = config.blocks.iter().filter_map(|block| block.tsig.as_ref());
    let keys = directives.flat_map(|tsig| &tsig.keys);
    Arc::new(keys.map(|key| key.value.clone()).collect())
}

/// Returns the TSIG verifier of a block that contains the directive or refers to a key, otherwise
/// `None`.
pub(super) fn tsig(block: &ServerBlock, keys: &Arc<TsigKeyring>) -> Option<Arc<TsigPolicy>> {
    let keys = Arc::clone(keys);
    let tsig = match &block.tsig {
        Some(tsig) => TsigPolicy {
            keys,
            zones: tsig.zones.clone(),
            types: required_values(&tsig.require),
            opcodes: required_values(&tsig.require_opcode),
        },
        None if block.references_tsig_keys() => TsigPolicy {
            keys,
            zones: block.zones().cloned().collect(),
            types: Some(Vec::new()),
            opcodes: Some(Vec::new()),
        },
        None => return None,
    };
    Some(Arc::new(tsig))
}

/// Returns the values that require a signature, or `None` if all do.
fn required_values<T: Clone>(required: &TsigRequirement<T>) -> Option<Vec<T>> {
    match required {
        TsigRequirement::All => None,
        TsigRequirement::Only(some) => Some(some.clone()),
    }
}
