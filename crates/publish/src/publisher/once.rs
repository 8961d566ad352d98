//! One cycle, for the command line.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_feed::Wanted;
use portolan_proto::Name;
use tokio::sync::watch;

use super::Publisher;
use super::ZoneState;
use crate::mark::PUBLISHED;
use crate::plan::MaxDelete;
use crate::plan::Policy;
use crate::plan::State;
use crate::provider::Provider;

/// How a single cycle has ended, in the order in which one prevails over another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    /// No record was ours, and none has become so: probably a mistake.
    Empty,
    /// Nothing is left to do.
    Done,
    /// Changes are held or refused, or it was a dry run.
    Left,
    /// A zone could not be read or changed.
    Failed,
}

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// Runs one cycle in each zone. Names do not linger: no later cycle would delete them.
    pub async fn once(mut self) -> Ending {
        self.is_once = true;
        self.config.linger = Duration::ZERO;
        self.look().await;
        let requested = &self.config.settings.take_over;
        let endings = self.all().map(|zone| ending(zone, requested));
        let ending = endings.max().unwrap_or(Ending::Empty);
        if ending == Ending::Empty {
            let (publisher, owner) = (&*self.config.name, &self.config.settings.owner);
            let hint = match self.is_withdrawing {
                true => "check 'owner', 'zone' and 'txt_prefix'",
                false => {
                    "check the container labels, and the names that are logged as 'name left \
                     alone'"
                }
            };
            tracing::warn!(
                plugin = "publish",
                publisher,
                owner,
                hint,
                "nothing was done: no record is ours"
            );
        }
        ending
    }

    /// Deletes all that is ours among the names that it is for, whatever policy and limits say.
    pub async fn withdraw(mut self) -> Ending {
        self.is_withdrawing = true;
        self.wanted = watch::channel(Wanted::new()).1;
        let settings = &mut self.config.settings;
        settings.policy = Policy::Sync;
        settings.max_delete = MaxDelete::Count(usize::MAX);
        settings.types = PUBLISHED.to_vec();
        self.once().await
    }
}

/// How the cycle of a zone has ended.
fn ending(zone: &ZoneState, take_over: &BTreeSet<Name>) -> Ending {
    let mut states = zone.report.names.values().map(|entry| entry.state);
    let is_left = states.any(|it| matches!(it, State::Held | State::Refused | State::Waiting));
    let mut requested = take_over.iter().filter_map(|it| zone.report.names.get(it));
    let is_blocked = requested.any(|it| {
        matches!(
            it.state,
            State::Manual | State::Foreign | State::Conflict | State::Private | State::Waiting
        )
    });
    match zone.report.failure {
        Some(_) => Ending::Failed,
        None if is_left || is_blocked || !zone.dry.is_empty() => Ending::Left,
        None if zone.is_known => Ending::Done,
        None => Ending::Empty,
    }
}
