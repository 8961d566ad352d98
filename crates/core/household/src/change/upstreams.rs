//! Chooses the servers for public names and for zones.

use portolan_forward::UpstreamChoice;
use portolan_state::MAX_VALUE_BYTES;

use super::Draft;
use crate::{ChangeError, Setting, upstreams};

impl Draft {
    /// Replaces the servers of a zone.
    ///
    /// # Errors
    ///
    /// Fails if they are too long to be stored.
    pub fn set_upstreams(&mut self, choice: UpstreamChoice) -> Result<(), ChangeError> {
        if upstreams::encode(&choice).len() > MAX_VALUE_BYTES {
            let cause = "the names of these servers are too long together: leave some out";
            return Err(ChangeError::invalid("servers", cause));
        }
        self.household.upstream_zones.insert(choice.zone.clone());
        self.store(&Setting::Upstreams(choice), None);
        Ok(())
    }

    /// Leaves the zone of a choice to the Corefile again.
    pub fn reset_upstreams(&mut self, choice: &UpstreamChoice) {
        // A choice that is only remembered has no key whose deletion would reach the other members.
        if !self.household.upstream_zones.remove(&choice.zone) {
            self.store(&Setting::Upstreams(choice.clone()), None);
        }
        self.delete(upstreams::key(&choice.zone));
    }
}
