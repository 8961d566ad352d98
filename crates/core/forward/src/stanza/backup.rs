//! Turns to the upstreams that are written as `backup=`, while all main ones are out of service.
//!
//! The backups do not get a name merely because the main upstreams are slow for it, fail it or refuse
//! it. They belong to another provider, who should see no name in normal times and who may not block
//! the same ones.
//!
//! The main upstreams keep getting the queries meanwhile. A congested line makes them look silent,
//! and their answer is then still the first to arrive.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::future::join_all;
use portolan_proto::Rcode;
use tokio::time::Instant;

use super::ForwardStanza;
use super::failover::is_final;
use crate::upstream::Upstream;
use crate::upstream::health::UpstreamCondition;
use crate::{ForwardAnswer, ForwardError};

type QueryResult = Result<ForwardAnswer, ForwardError>;

impl ForwardStanza {
    /// Awaits `main_query`, which asks the upstreams in `main`. If they are out of service before
    /// `deadline`, also awaits the query that `ask_backups` starts.
    pub(super) async fn with_backups<F: Future<Output = QueryResult>>(
        &self,
        main: &[Arc<Upstream>],
        mut main_query: Pin<&mut impl Future<Output = QueryResult>>,
        ask_backups: impl FnOnce() -> F,
        deadline: Instant,
    ) -> QueryResult {
        tokio::select! {
            biased;
            result = &mut main_query => {
                // The first queries of an outage fail before the health tests have shown it.
                if is_turned_away(&result) && Box::pin(all_turn_away(main, deadline)).await {
                    return Box::pin(ask_backups()).await;
                }
                return result;
            }
            () = self.wait_until_all_fail(main) => {}
        }

        let is_answer = |result: &QueryResult| {
            result
                .as_ref()
                .is_ok_and(|answer| is_final(&self.config.failover, &answer.message))
        };
        let mut backup_query = Box::pin(ask_backups());
        tokio::select! {
            biased;
            result = &mut main_query => {
                if is_answer(&result) { result } else { backup_query.await }
            }
            result = &mut backup_query => {
                if is_answer(&result) { result } else { main_query.await }
            }
        }
    }

    async fn wait_until_all_fail(&self, upstreams: &[Arc<Upstream>]) {
        loop {
            let changed = self.settings.condition_change.notified();
            if upstreams
                .iter()
                .all(|upstream| upstream.condition().is_failing())
            {
                return;
            }
            // Several silent upstreams in a row must not cost the time of a probe each.
            if upstreams
                .iter()
                .any(|upstream| upstream.condition() == UpstreamCondition::Suspect)
            {
                upstreams.iter().for_each(Upstream::probe_soon);
            }
            changed.await;
        }
    }
}

/// Returns whether a query got no response, or was refused.
fn is_turned_away(result: &QueryResult) -> bool {
    match result {
        Ok(answer) => answer.message.rcode() == Rcode::REFUSED,
        Err(_) => true,
    }
}

/// Returns whether each upstream is known to fail, or turns a test away, while there is time left.
async fn all_turn_away(upstreams: &[Arc<Upstream>], deadline: Instant) -> bool {
    if Instant::now() >= deadline {
        return false;
    }
    let tests = upstreams
        .iter()
        .filter(|upstream| !upstream.condition().is_failing())
        .map(|upstream| upstream.turns_away_any_name(deadline));
    !join_all(tests).await.contains(&false)
}
