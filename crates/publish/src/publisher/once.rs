//! One cycle, for the command line.

use std::time::Duration;

use portolan_feed::Wanted;
use tokio::sync::watch;

use super::Publisher;
use super::ZoneState;
use crate::mark::PUBLISHED;
use crate::plan::MaxDelete;
use crate::plan::Policy;
use crate::plan::State;
use crate::provider::Provider;

/// How a single cycle has ended, from good to bad.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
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
        self.config.linger = Duration::ZERO;
        self.look().await;
        self.all().map(ending).max().unwrap_or(Ending::Done)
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
fn ending(zone: &ZoneState) -> Ending {
    let mut states = zone.report.names.values().map(|entry| entry.state);
    let is_left = states.any(|it| matches!(it, State::Held | State::Refused | State::Waiting));
    match zone.report.failure {
        Some(_) => Ending::Failed,
        None if is_left || !zone.dry.is_empty() => Ending::Left,
        None => Ending::Done,
    }
}
