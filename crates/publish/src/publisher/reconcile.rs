//! Listing a zone, planning, and having the changes made.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_feed::Wish;
use portolan_proto::Name;
use tokio::time::Instant;

use super::Cycle;
use super::Publisher;
use super::ZoneState;
use super::public::before_changes;
use crate::failure::Failure;
use crate::plan::Kept;
use crate::plan::Op;
use crate::plan::Plan;
use crate::plan::State;
use crate::plan::keep_pointers;
use crate::plan::plan;
use crate::provider::Applied;
use crate::provider::Outcome;
use crate::provider::Provider;
use crate::provider::Questions;

/// So often is a zone listed again in one cycle because it has changed meanwhile.
const ROUNDS: usize = 3;

/// So many of the names that change together are logged.
const MOST_LOGGED: usize = 100;

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// Brings a zone in line with wishes. The `waiting` names, of any zone, have no address yet.
    pub(super) async fn reconcile(
        &mut self,
        zone: &mut ZoneState,
        wishes: &[&Wish],
        waiting: &BTreeSet<&Name>,
    ) -> Result<Cycle, Failure> {
        let mut cycle = Cycle::default();
        for _ in 0..ROUNDS {
            let names = wishes.iter().map(|wish| &wish.name);
            let names = names.filter(|name| name.is_within(&zone.apex));
            let questions = Questions {
                names: names.chain(&zone.ours).collect(),
                settings: Some(&self.config.settings),
            };
            let content = self.provider.list(&zone.apex, &questions).await?;
            drop(questions);
            if self.is_withdrawing && !self.provider.finds_all(&zone.apex) {
                return Err(Failure::Unlisted);
            }
            let begin = Instant::now();
            let mut planned = plan(wishes.iter().copied(), &*content, &self.config.settings);
            let planning = begin.elapsed();
            drop(content);
            self.provider.adjust(&zone.apex, &mut planned).await?;
            self.spare(&mut planned);
            self.note_public(&zone.apex, wishes, &|name| before_changes(&planned, name));
            keep_pointers(&mut planned, waiting);
            zone.is_known |= planned.owned > 0;
            zone.ours = std::mem::take(&mut planned.ours);
            // A change may be made although its answer is lost.
            let written = planned.changes.iter().filter(|it| it.op() != Op::Delete);
            zone.ours.extend(written.map(|change| change.name.clone()));
            let now = Instant::now();
            cycle.next = zone.history.linger(&mut planned, self.config.linger, now);
            zone.history.calm(&mut planned, now);
            planned.hold(self.config.settings.max_delete, &zone.confirmed);
            let held = planned.kept.iter();
            let held = held.filter(|(_, kept)| kept.state == State::Held);
            zone.held = held.map(|(name, _)| name.clone()).collect();
            cycle.claimable = std::mem::take(&mut planned.claimable);
            if self.config.is_dry_run {
                self.tell_dry(zone, &planned);
                cycle.kept = planned.kept;
                return Ok(cycle);
            }
            let is_outdated = self.carry_out(zone, &mut planned, planning).await?;
            cycle.kept = planned.kept;
            cycle.next = cycle
                .next
                .into_iter()
                .chain(zone.history.next_retry(now))
                .min();
            if !is_outdated {
                break;
            }
        }
        zone.confirmed.clear();
        Ok(cycle)
    }

    /// Has changes made. Says whether the zone is other than it was listed.
    async fn carry_out(
        &mut self,
        zone: &mut ZoneState,
        planned: &mut Plan,
        planning: Duration,
    ) -> Result<bool, Failure> {
        if planned.changes.is_empty() {
            return Ok(false);
        }
        let publisher = Arc::clone(&self.config.name);
        let count = |op| planned.changes.iter().filter(|it| it.op() == op).count();
        let (create, update, delete) = (count(Op::Create), count(Op::Update), count(Op::Delete));
        tracing::info!(plugin = "publish", publisher = &*publisher, zone = %zone.apex, create, update, delete, plan_seconds = planning.as_secs_f64(), "reconcile: planned changes");
        let mut changes = std::mem::take(&mut planned.changes);
        if zone.schedule.failures() > 0 {
            // A name that makes the provider fail must not block those after it in every cycle.
            let start = rand::random_range(0..changes.len());
            changes.rotate_left(start);
        }
        let applied = self.provider.apply(&zone.apex, &changes, zone.is_known);
        let Applied { outcomes, failure } = applied.await;
        for change in changes.iter().skip(outcomes.len()) {
            zone.history.forget(&change.name);
            self.families.count_change(&publisher, change.op(), false);
        }
        let (now, mut made, mut is_outdated) = (Instant::now(), Vec::new(), false);
        for (change, outcome) in changes.iter().zip(outcomes) {
            let is_made = outcome == Outcome::Done;
            self.families.count_change(&publisher, change.op(), is_made);
            let refusal = |answer: &str| {
                let why = format!("the server refuses its change ({answer})");
                (State::Refused, why)
            };
            let (state, why) = match outcome {
                Outcome::Done => {
                    if made.len() < MOST_LOGGED {
                        self.tell_made(&zone.apex, change);
                    }
                    made.push(&change.name);
                    zone.is_known = true;
                    zone.history.made(change, now);
                    self.note_written(change);
                    continue;
                }
                Outcome::Outdated => {
                    is_outdated = true;
                    let why = "the server has a record at this name that it did not list";
                    (State::Manual, why.to_owned())
                }
                Outcome::Refused(answer) => {
                    zone.history.refused(change, answer.clone(), now);
                    refusal(&answer)
                }
                Outcome::Error(answer) => {
                    let pace = self.config.pace;
                    zone.history.failed(change, answer.clone(), pace, now);
                    refusal(&answer)
                }
            };
            planned
                .kept
                .insert(change.name.clone(), Kept { state, why });
        }
        (self.on_change)(&zone.apex, &made);
        let changes = made.len();
        if changes > 0 {
            tracing::info!(plugin = "publish", publisher = &*publisher, zone = %zone.apex, changes, "reconcile: changes applied");
        }
        failure.map_or(Ok(is_outdated), Err)
    }
}
