//! Keeps a version of a zone out of the assembly if its NSEC chain does not fit into the memory.

use std::sync::Arc;

use portolan_zone::dnssec::NsecChainedZone;
use portolan_zone::{Zone, ZoneUnavailable};

use super::ZoneAssembler;

impl ZoneAssembler {
    /// Returns the version to assemble: `base`, or else the one that is served. `is_restructured` says that
    /// a feed has changed the zone, so that the served version is no choice.
    pub(super) fn admit(
        &mut self,
        base: &Arc<Zone>,
        is_restructured: bool,
    ) -> Result<Arc<Zone>, ZoneUnavailable> {
        let apex = base.apex();
        let known = self.zones.get(apex);
        let previous = if is_restructured {
            None
        } else {
            known.map(|known| &known.base)
        };
        let Some(signers) = &mut self.signers else {
            return Ok(Arc::clone(base));
        };
        let added_memory = || {
            if previous.is_some_and(|previous| Arc::ptr_eq(previous, base)) {
                return 0;
            }
            let feeds = self.names.feeds.trees();
            let fed = feeds.into_iter().filter(|records| records.apex() == apex);
            let chained = known.and_then(|known| known.chained.as_ref());
            NsecChainedZone::added_memory(base, fed, chained)
        };
        if signers.admits(apex, previous.is_some(), added_memory) {
            Ok(Arc::clone(base))
        } else {
            previous.cloned().ok_or(ZoneUnavailable::NotReady)
        }
    }
}
