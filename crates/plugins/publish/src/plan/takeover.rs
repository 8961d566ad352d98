//! Takeover, at the user's request, of records that the publisher did not create.

use portolan_proto::{Name, Rtype};

use super::goal::DesiredNameRecords;
use super::name::{ExistingRrset, NameChangePlanner, NamePlanOutcome};
use super::zone_index::RrsetOwner;
use super::{NameChange, NamePublishStatusKind, PublishedRrset};

/// The text appended to a skip reason to explain why a record that Cloudflare proxies is not taken
/// over: that would reveal the origin server's address for good.
const EXPOSES_ORIGIN: &str = ". Cloudflare proxies the record, and a takeover would switch that \
    off: first add the name to 'proxied', or switch the proxy off at Cloudflare";

impl NameChangePlanner<'_> {
    /// Plans the changes for a name that should be published. If records that we do not own block
    /// it, takes them over when the user has requested that, and otherwise notes whether a takeover
    /// would help.
    pub(super) fn plan_wanted(&self, name: &Name, goal: &DesiredNameRecords) -> NamePlanOutcome {
        let mut verdict = self.compare(name, goal, &self.existing_rrsets(name, goal));
        let Some(skipped) = &mut verdict.skipped else {
            return verdict;
        };
        let is_blocked = matches!(
            skipped.state,
            NamePublishStatusKind::Manual
                | NamePublishStatusKind::Foreign
                | NamePublishStatusKind::Conflict
        );
        if !is_blocked {
            return verdict;
        }

        let takeover = self.compare(name, goal, &self.claim(name, goal));
        let Some(change) = &takeover.change else {
            return verdict;
        };
        if takeover.change == verdict.change {
            return verdict;
        }
        if exposes_origin(change) {
            skipped.why.push_str(EXPOSES_ORIGIN);
        } else if self.settings.take_over.contains(name) {
            return takeover;
        } else {
            verdict.is_claimable = true;
        }
        verdict
    }

    /// Returns a name's existing RRsets, marking for takeover those that the desired records in
    /// `goal` replace. Addresses of a family that is not desired can stay, so they are not marked.
    fn claim(&self, name: &Name, goal: &DesiredNameRecords) -> Vec<ExistingRrset> {
        let mut all = self.existing_rrsets(name, goal);
        for existing in &mut all {
            let is_replaced = match goal {
                DesiredNameRecords::Addresses(sets) => {
                    existing.rtype == Rtype::CNAME || sets.contains_key(&existing.rtype)
                }
                DesiredNameRecords::Alias { .. } => true,
            };
            if is_replaced
                && self.manages(existing.rtype)
                && !matches!(existing.owner, RrsetOwner::Us(_))
                && let Some(ownership_name) = &existing.ownership_name
                && let Some(proofs) = self.nodes.claim(name, existing.rtype, ownership_name)
            {
                existing.owner = RrsetOwner::Claimed(proofs);
            }
        }
        all
    }
}

fn exposes_origin(change: &NameChange) -> bool {
    let mut before = change.parts.iter().filter_map(|part| part.before.as_ref());
    let mut after = change.parts.iter().filter_map(|part| part.after.as_ref());
    let is_proxied = |set: &PublishedRrset| set.is_proxied;
    before.any(is_proxied) && !after.all(is_proxied)
}
