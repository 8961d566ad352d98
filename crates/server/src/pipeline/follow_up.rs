//! Questions that are asked because of the response to another one.
//!
//! Their response takes the place of that one, and nobody hears of that one: logs and
//! metrics have one response for the client's query.

use std::sync::Arc;

use portolan_proto::Message;
use portolan_proto::Query;
use portolan_table::Snapshot;

use super::Changed;
use super::Passage;
use super::write_flags;
use crate::Block;
use crate::Request;
use crate::Rewritten;
use crate::aliases::with_question;
use crate::outcome::Outcome;
use crate::pending::Pending;
use crate::received::Received;
use crate::received::Shared;

/// What a finisher asks because of a response, or because upstreams have failed.
fn wanted(block: &Block, request: &Request<'_>, response: Option<&Message>) -> Option<Rewritten> {
    let mut finishers = block.finishers().iter();
    finishers.find_map(|finisher| {
        let may_follow_up = finisher.may_follow_up(request);
        may_follow_up.then(|| finisher.follow_up(request, response))?
    })
}

// === impl Passage ===

impl Passage<'_> {
    /// Whether another question may be asked because of the response.
    pub(super) fn may_follow_up(self) -> bool {
        let request = self.received.request(self.query);
        let mut finishers = self.block.finishers().iter();
        // Where an alias leads is a part of the response to the whole.
        self.received.aliases == 0 && finishers.any(|finisher| finisher.may_follow_up(&request))
    }

    /// Asks what a finisher wants to know after a response, or has that done once there is
    /// one.
    pub(super) fn follow_up(
        self,
        passed: Result<Outcome, Box<Pending>>,
        out: &mut Vec<u8>,
        missed: &mut Option<portolan_forward::Question>,
    ) -> Result<Outcome, Box<Pending>> {
        // What was looked for in the cache is not what is asked next, and a lane would answer
        // by itself.
        *missed = None;
        // What a guard refuses is not to be had by another question.
        let is_of_guard = |plugin| self.block.guards().iter().any(|it| it.plugin() == plugin);
        let outcome = match passed {
            Ok(outcome) if outcome.rcode.is_some() && !is_of_guard(outcome.plugin) => outcome,
            Ok(outcome) => return Ok(outcome),
            Err(pending) => return Err(pending.leading_on()),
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
        match wanted(self.block, &request, response.as_ref()) {
            Some(next) => self.ask_instead(next, out, missed),
            None => Ok(outcome),
        }
    }

    /// Asks another question in place of the client's.
    fn ask_instead(
        self,
        next: Rewritten,
        out: &mut Vec<u8>,
        missed: &mut Option<portolan_forward::Question>,
    ) -> Result<Outcome, Box<Pending>> {
        let mut message = with_question(self.received.message, self.query, &next.question);
        write_flags(&mut message, next.flags);
        let changed = Changed {
            message,
            reverts: vec![next.revert],
        };
        self.pass(Some(changed), out, missed)
    }
}

/// Asks what a finisher wants to know after upstreams have responded to the query that was
/// `received`, or have failed. `None` if that is nothing; else there is a response, or what
/// has to be waited for.
pub(crate) fn after(
    shared: &Shared,
    snapshot: &Snapshot,
    block: &Arc<Block>,
    received: &Received<'_>,
    response: Option<&Message>,
    out: &mut Vec<u8>,
) -> Option<Option<Box<Pending>>> {
    let query = Query::read(received.message).ok()?;
    let next = wanted(block, &received.request(&query), response)?;
    let passage = Passage {
        shared,
        snapshot,
        block,
        query: &query,
        received,
    };
    match passage.ask_instead(next, out, &mut None) {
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
