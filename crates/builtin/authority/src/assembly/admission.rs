//! Keeps a version of a zone out of the assembly if its NSEC chain does not fit into the memory.

use std::sync::Arc;
use std::time::Duration;

use portolan_memory::{GrowthBudget, NotEnoughMemory};
use portolan_zone::dnssec::NsecChainedZone;
use portolan_zone::{Zone, ZoneUnavailable};
use tokio::time::Instant;

use super::ZoneAssembler;
use crate::dnssec::signing::SignerFactory;

/// The time after which a refused version is tried again. A reload frees the old chain soon after it ends.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl ZoneAssembler {
    /// Returns the version to assemble: `base`, or else the one that is served. `is_restructured` says that
    /// a feed has changed the zone, so that even the served version is assembled again.
    pub(super) fn admit(
        &mut self,
        base: &Arc<Zone>,
        is_restructured: bool,
    ) -> Result<Arc<Zone>, ZoneUnavailable> {
        let apex = base.apex();
        let (admitted, refusal) = match self.spend_on_chain(base, is_restructured) {
            Ok(()) => (Some(base), None),
            Err(error) => {
                let previous = self.zones.get(apex).map(|known| &known.base);
                (
                    previous
                        .filter(|previous| self.spend_on_chain(previous, is_restructured).is_ok()),
                    Some(error),
                )
            }
        };
        let admitted = admitted.cloned();
        if let Some(signers) = &mut self.signers {
            match refusal {
                Some(error) => signers.report_refusal(apex, error, admitted.is_some()),
                None => signers.forget_refusal(apex),
            }
        }
        admitted.ok_or(ZoneUnavailable::NotReady)
    }

    /// Returns the time at which the refused versions are tried again, if there are any.
    pub(super) fn schedule_retry(&mut self, now: Instant) -> Option<Instant> {
        if self
            .signers
            .as_ref()
            .is_some_and(SignerFactory::has_refusals)
        {
            self.retry_at.get_or_insert(now + RETRY_INTERVAL);
        }
        self.retry_at
    }

    fn spend_on_chain(
        &self,
        base: &Arc<Zone>,
        is_restructured: bool,
    ) -> Result<(), NotEnoughMemory> {
        let apex = base.apex();
        let known = self.zones.get(apex);
        let is_signed = self
            .signers
            .as_ref()
            .is_some_and(|signers| signers.covers(apex));
        let is_unchanged =
            !is_restructured && known.is_some_and(|known| Arc::ptr_eq(&known.base, base));
        if !is_signed || is_unchanged {
            return Ok(());
        }
        let feeds = self.names.feeds.trees();
        let fed = feeds.into_iter().filter(|records| records.apex() == apex);
        let chained = known.and_then(|known| known.chained.as_ref());
        GrowthBudget::default().spend(NsecChainedZone::added_memory(base, fed, chained))
    }
}
