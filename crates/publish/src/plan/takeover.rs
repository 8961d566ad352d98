//! Taking over records that the publisher did not create, when the user asks for it.

use portolan_proto::{Name, Rtype};

use super::goal::Goal;
use super::judge::{Held, Judge, Verdict};
use super::nodes::Holder;
use super::{Change, Set, State};

/// Explains why a proxied record is not taken over. Its origin, once published, stays known.
const EXPOSES_ORIGIN: &str = ". Cloudflare proxies the record, and a takeover would switch that \
    off: first add the name to 'proxied', or switch the proxy off at Cloudflare";

// === impl Judge ===

impl Judge<'_> {
    /// Decides about a wanted name. If records of others block it, this takes them over where
    /// the user has asked for that, and otherwise notes that a takeover would help.
    pub(super) fn wanted(&self, name: &Name, goal: &Goal) -> Verdict {
        let mut verdict = self.compare(name, goal, &self.all_held(name, goal));
        let blocked = verdict.kept.as_mut();
        let Some(kept) = blocked
            .filter(|kept| matches!(kept.state, State::Manual | State::Foreign | State::Conflict))
        else {
            return verdict;
        };
        let takeover = self.compare(name, goal, &self.claim(name, goal));
        let Some(change) = &takeover.change else {
            return verdict;
        };
        if takeover.change == verdict.change {
            return verdict;
        }
        if exposes_origin(change) {
            kept.why.push_str(EXPOSES_ORIGIN);
        } else if self.settings.take_over.contains(name) {
            return takeover;
        } else {
            verdict.is_claimable = true;
        }
        verdict
    }

    /// Returns the RRsets of a name with those claimed that the goal replaces. Addresses of a
    /// family that is not wanted can stay, so they are not claimed.
    fn claim(&self, name: &Name, goal: &Goal) -> Vec<Held> {
        let mut all = self.all_held(name, goal);
        for held in &mut all {
            let is_replaced = match goal {
                Goal::Addresses(sets) => {
                    held.rtype == Rtype::CNAME || sets.contains_key(&held.rtype)
                }
                Goal::Alias { .. } => true,
            };
            if is_replaced
                && self.has(held.rtype)
                && !matches!(held.holder, Holder::Us(_))
                && let Some(place) = &held.place
                && let Some(proofs) = self.nodes.claim(name, held.rtype, place)
            {
                held.holder = Holder::Claimed(proofs);
            }
        }
        all
    }
}

fn exposes_origin(change: &Change) -> bool {
    let mut before = change.parts.iter().filter_map(|part| part.before.as_ref());
    let mut after = change.parts.iter().filter_map(|part| part.after.as_ref());
    let is_proxied = |set: &Set| set.is_proxied;
    before.any(is_proxied) && !after.all(is_proxied)
}
