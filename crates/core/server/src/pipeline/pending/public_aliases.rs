//! The aliases in the answer that a pending query has waited for.

use portolan_forward::{ForwardAnswer, ForwardError};
use portolan_proto::{Message, Query};

use super::PendingQuery;
use crate::clock::now;
use crate::pipeline::public_aliases::{AliasCheck, ChainOrigin, ZoneTarget, may_have_other_names};
use crate::pipeline::received::ServerState;

impl PendingQuery {
    /// Looks up the target of an alias in its forwarded zone, if the upstream has denied it in `answer`.
    pub(super) async fn follow_into_zone(
        &self,
        shared: &ServerState,
        answer: ForwardAnswer,
    ) -> (Result<ForwardAnswer, ForwardError>, ChainOrigin) {
        let Some(target) = self.zone_target(shared, &answer.message) else {
            return (Ok(answer), ChainOrigin::Upstream);
        };
        let result = match target.resolve(self.query_origin(), now()).await {
            Some(found) => found.map(|found| self.join(shared, answer, target, found)),
            None => Ok(answer),
        };
        (result, ChainOrigin::Followed)
    }

    /// Returns the target of an alias in `message` that has to be looked up in a forwarded zone.
    pub(crate) fn zone_target(
        &self,
        shared: &ServerState,
        message: &Message,
    ) -> Option<ZoneTarget> {
        let query = Query::read(&self.message).ok()?;
        if !self.needs_alias_check(&query, message) {
            return None;
        }
        self.check_aliases(shared, &query, ChainOrigin::Upstream, |check| {
            check.zone_target(message)
        })
    }

    /// Replaces the denial in the `first` answer with what was `found` for its `target`.
    pub(crate) fn join(
        &self,
        shared: &ServerState,
        first: ForwardAnswer,
        target: ZoneTarget,
        found: ForwardAnswer,
    ) -> ForwardAnswer {
        let Ok(query) = Query::read(&self.message) else {
            return first;
        };
        self.check_aliases(shared, &query, ChainOrigin::Followed, |check| {
            check.join(first, target, found)
        })
    }

    /// Returns whether `message` comes from an upstream, and may have other names than that of `query`.
    #[inline]
    pub(super) fn needs_alias_check(&self, query: &Query<'_>, message: &Message) -> bool {
        self.delayed.is_none() && may_have_other_names(query, message)
    }

    /// Calls `act` with the check for an answer to `query`, against the current local names.
    pub(super) fn check_aliases<T>(
        &self,
        shared: &ServerState,
        query: &Query<'_>,
        origin: ChainOrigin,
        act: impl FnOnce(&AliasCheck<'_>) -> T,
    ) -> T {
        act(&AliasCheck {
            block: &self.block,
            snapshot: &shared.table.load(),
            query,
            received: &self.received(),
            reverts: self.reverts(),
            origin,
        })
    }
}
