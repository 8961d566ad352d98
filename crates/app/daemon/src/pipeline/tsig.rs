//! The `tsig` directive.

use std::sync::Arc;

use portolan_config::{ServerBlock, ValidatedConfig};
use portolan_server::TsigPolicy;
use portolan_server::tsig::TsigDirective;
use portolan_tsig::TsigKeyring;

/// Collects the TSIG keys of all blocks. Every block may use any of them.
pub(crate) fn collect_tsig_keys(config: &ValidatedConfig) -> Arc<TsigKeyring> {
    let keys = config
        .blocks
        .iter()
        .filter_map(|block| block.tsig.as_ref())
        .flat_map(|tsig| &tsig.keys)
        .map(|key| key.value.clone())
        .collect();
    Arc::new(keys)
}

/// Returns the TSIG verifier of a block that contains the directive or refers to a key, otherwise
/// `None`.
pub(super) fn policy(block: &ServerBlock, keys: &Arc<TsigKeyring>) -> Option<Arc<TsigPolicy>> {
    let settings = match &block.tsig {
        Some(tsig) => tsig.value.clone(),
        None if block.references_tsig_keys() => {
            TsigDirective::optional(block.zones().cloned().collect())
        }
        None => return None,
    };
    let keys = Arc::clone(keys);
    Some(Arc::new(TsigPolicy { keys, settings }))
}
