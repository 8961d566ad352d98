//! The bound on all pools together.

use portolan_target::MAX_HOST_ADDRESSES;

use crate::diagnostic::{ConfigError, Sink};
use crate::directive::ServerBlock;
use crate::position::Located;

/// Checks that all pools together are not too large.
pub(crate) fn check_together(blocks: &[Located<ServerBlock>], sink: &mut Sink) {
    let mut count = 0;
    for pool in blocks.iter().flat_map(|block| &block.pool) {
        count += pool.capacity();
        if count > MAX_TARGETS {
            let message = format!(
                "all pools together may have at most {MAX_TARGETS} targets, where a host name \
                 counts as {MAX_HOST_ADDRESSES}: remove some"
            );
            return sink.error(ConfigError::plugin("pool", &pool.position, message));
        }
    }
}

/// Most targets of all pools together.
const MAX_TARGETS: usize = 10_000;
