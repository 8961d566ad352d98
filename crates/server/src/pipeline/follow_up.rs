//! Questions that are asked because of the response to another one.
//!
//! Their response takes the place of that one, and nobody hears of that one: logs and
//! metrics have one response for the client's query.

use std::sync::Arc;

use portolan_proto::Message;
use portolan_proto::Query;
use portolan_table::TableSnapshot;

use super::QueryContext;
use super::RewriteChain;
use super::write_flags;
use crate::DnsRequest;
use crate::RewrittenQuery;
use crate::RuntimeBlock;
use crate::aliases::with_question;
use crate::outcome::QueryOutcome;
use crate::pending::PendingQuery;
use crate::received::ReceivedMessage;
use crate::received::ServerState;

/// What a finisher asks because of a response, or because upstreams have failed.
fn requested_follow_up(
    block: &RuntimeBlock,
    request: &DnsRequest<'_>,
    response: Option<&Message>,
) -> Option<RewrittenQuery> {
    let mut filters = block.response_filters().iter();
    filters.find_map(|filter| {
        let may_follow_up = filter.may_follow_up(request);
        may_follow_up.then(|| filter.follow_up(request, response))?
    })
}

// === impl Passage ===

impl QueryContext<'_> {
    /// Whether another question may be asked because of the response.
    pub(super) fn may_follow_up(self) -> bool {
        let request = self.received.request(self.query);
        let mut filters = self.block.response_filters().iter();
        // Where an alias leads is a part of the response to the whole.
        self.received.aliases == 0 && filters.any(|filter| filter.may_follow_up(&request))
    }

    /// Asks what a finisher wants to know after a response, or has that done once there is
    /// one.
    pub(super) fn follow_up(
        self,
        passed: Result<QueryOutcome, Box<PendingQuery>>,
        out: &mut Vec<u8>,
        missed: &mut Option<portolan_forward::Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        // What was looked for in the cache is not what is asked next, and a lane would answer
        // by itself.
        *missed = None;
        // What a guard refuses is not to be had by another question.
        let is_query_filter = |plugin| {
            self.block
                .query_filters()
                .iter()
                .any(|it| it.plugin() == plugin)
        };
        let outcome = match passed {
            Ok(outcome) if outcome.rcode.is_some() && !is_query_filter(outcome.plugin) => outcome,
            Ok(outcome) => return Ok(outcome),
            Err(pending) => return Err(pending.with_follow_up()),
        };
        let mut response = Message::parse(out.clone()).ok();
        let mut layers = self.block.local().iter();
        if let Some(response) = &mut response
            && layers.any(|layer| layer.plugin == outcome.plugin)
        {
            // The SOA of a local name is made up: a container may start at any time.
            response.keep_answers();
        }
        let request = self.received.request(self.query);
        match requested_follow_up(self.block, &request, response.as_ref()) {
            Some(next) => self.run_follow_up(next, out, missed),
            None => Ok(outcome),
        }
    }

    /// Asks another question in place of the client's.
    fn run_follow_up(
        self,
        next: RewrittenQuery,
        out: &mut Vec<u8>,
        missed: &mut Option<portolan_forward::Question>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let mut message = with_question(self.received.message, self.query, &next.question);
        write_flags(&mut message, next.flags);
        let changed = RewriteChain {
            message,
            reverts: vec![next.revert],
        };
        self.process(Some(changed), out, missed)
    }
}

/// Asks what a finisher wants to know after upstreams have responded to the query that was
/// `received`, or have failed. `None` if that is nothing; else there is a response, or what
/// has to be waited for.
pub(crate) fn follow_up_after_upstream(
    shared: &ServerState,
    snapshot: &TableSnapshot,
    block: &Arc<RuntimeBlock>,
    received: &ReceivedMessage<'_>,
    response: Option<&Message>,
    out: &mut Vec<u8>,
) -> Option<Option<Box<PendingQuery>>> {
    let query = Query::read(received.message).ok()?;
    let next = requested_follow_up(block, &received.request(&query), response)?;
    let context = QueryContext {
        shared,
        snapshot,
        block,
        query: &query,
        received,
    };
    match context.run_follow_up(next, out, &mut None) {
        Ok(outcome) => {
            outcome.report(block.hooks(), None, &query, received, out);
            if outcome.rcode.is_none() {
                out.clear();
            }
            Some(None)
        }
        Err(pending) => Some(Some(pending)),
    }
}
