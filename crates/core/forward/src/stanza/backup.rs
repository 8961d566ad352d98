//! Turns to the upstreams that are written as `backup=`, while all main ones are out of service.
//!
//! The backups do not get a name merely because the main upstreams are slow for it, fail it or refuse
//! it. They belong to another provider, who should see no name in normal times and who may not block
//! the same ones.
//!
//! The main upstreams keep getting the queries meanwhile, because a congested line makes them look
//! silent. Their answer is preferred if it arrives at about the same time, and replaces the backup's in
//! the cache if it arrives later.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use portolan_proto::Rcode;
use tokio::time::{Instant, timeout};

use super::failover::is_final;
use super::policy::PlannedUpstreamAttempt;
use super::race::{HedgedUpstreamQuery, LateAnswerHandler, QueryAttempts};
use super::{ForwardStanza, collect_candidates};
use crate::upstream::Upstream;
use crate::upstream::exchange::StartedExchange;
use crate::upstream::health::UpstreamCondition;
use crate::{ForwardAnswer, ForwardError};

type QueryResult = Result<ForwardAnswer, ForwardError>;

/// The answer of a backup waits for that of a main upstream for this part of its own duration.
const PATIENCE: f64 = 0.25;

impl ForwardStanza {
    /// Runs the query `main`, and repeats it at `backups` if its upstreams are out of service.
    pub(super) async fn race_with_backups<'a>(
        &self,
        main: &HedgedUpstreamQuery<'a, impl LateAnswerHandler>,
        mut attempts: QueryAttempts<'a>,
        resumed: Option<(PlannedUpstreamAttempt, StartedExchange)>,
        backups: &[Arc<Upstream>],
    ) -> QueryResult {
        let result = {
            let mut main_query = pin!(main.run(&mut attempts, resumed));
            tokio::select! {
                biased;
                result = &mut main_query => {
                    // The first queries of an outage fail before the health tests have shown it.
                    if self.is_turned_away(&result)
                        && Box::pin(all_turn_away(main.upstreams, main.deadline)).await
                    {
                        return Box::pin(self.query_backups(main, backups)).await;
                    }
                    return result;
                }
                () = self.wait_until_all_fail(main.upstreams) => {}
            }
            self.first_answer(main_query, Box::pin(self.query_backups(main, backups)))
                .await
        };
        main.continue_overtaken(attempts);
        result
    }

    /// Returns whether the main upstreams are host names whose first lookup has yet to end.
    pub(super) fn awaits_main_addresses(&self) -> bool {
        self.upstreams.load().main().is_empty()
            && self
                .unavailable
                .load()
                .iter()
                .all(|outage| outage.is_backup)
    }

    /// Returns whether all main upstreams fail, and a backup does not.
    pub(super) fn is_served_by_backups(&self) -> bool {
        let upstreams = self.upstreams.load();
        are_all_failing(upstreams.main()) && !are_all_failing(upstreams.backups())
    }

    /// Returns the first answer to one of two queries, or else the failure that comes last.
    async fn first_answer(
        &self,
        mut main_query: Pin<&mut impl Future<Output = QueryResult>>,
        mut backup_query: impl Future<Output = QueryResult> + Unpin,
    ) -> QueryResult {
        let started = Instant::now();
        let from_backup = tokio::select! {
            biased;
            result = &mut main_query => {
                return if self.is_answer(&result) { result } else { backup_query.await };
            }
            result = &mut backup_query => result,
        };
        if !self.is_answer(&from_backup) {
            return main_query.await;
        }
        match timeout(started.elapsed().mul_f64(PATIENCE), main_query).await {
            Ok(from_main) if self.is_answer(&from_main) => from_main,
            _ => from_backup,
        }
    }

    async fn query_backups(
        &self,
        main: &HedgedUpstreamQuery<'_, impl LateAnswerHandler>,
        backups: &[Arc<Upstream>],
    ) -> QueryResult {
        let candidates = collect_candidates(backups, main.question);
        let plan = self.plan_for(&candidates, self.turn.load(Ordering::Relaxed));
        let race = HedgedUpstreamQuery {
            upstreams: backups,
            late: main.late.clone(),
            ..*main
        };
        race.run(&mut QueryAttempts::new(plan), None).await
    }

    fn is_answer(&self, result: &QueryResult) -> bool {
        result
            .as_ref()
            .is_ok_and(|answer| is_final(&self.config.failover, &answer.message))
    }

    /// Returns whether a query got no response, or a refusal that `failover none` does not make final.
    fn is_turned_away(&self, result: &QueryResult) -> bool {
        match result {
            Ok(answer) => answer.message.rcode() == Rcode::REFUSED && !self.config.failover_none,
            Err(_) => true,
        }
    }

    async fn wait_until_all_fail(&self, upstreams: &[Arc<Upstream>]) {
        loop {
            let changed = self.settings.condition_change.notified();
            if are_all_failing(upstreams) {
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

fn are_all_failing(upstreams: &[Arc<Upstream>]) -> bool {
    upstreams
        .iter()
        .all(|upstream| upstream.condition().is_failing())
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
