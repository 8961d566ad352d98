//! Running a single cycle, for the command line.

use std::collections::BTreeSet;
use std::time::Duration;

use portolan_proto::Name;
use portolan_table::DesiredRecords;
use tokio::sync::watch;

use super::{ManagedZone, Publisher};
use crate::ownership::PUBLISHED_TYPES;
use crate::plan::{NamePublishStatusKind, RrsetDeletionLimit, SyncPolicy};
use crate::provider::DnsProvider;

/// The result of a one-shot publishing run. If the zones have different results, the variant
/// declared last among them counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PublishRunResult {
    /// We owned no record and created none, which suggests a configuration error.
    Empty,
    /// The zones are in sync.
    Done,
    /// Some changes were held back for confirmation or refused by the provider, or it was a dry
    /// run.
    Incomplete,
    /// A zone could not be read or changed.
    Failed,
}

impl<P: DnsProvider> Publisher<P> {
    /// Synchronizes each zone once. Names that are no longer desired are deleted without the
    /// `linger` delay, since no later cycle would delete them.
    pub async fn once(mut self) -> PublishRunResult {
        self.is_once = true;
        self.config.linger = Duration::ZERO;
        self.run_due_cycles().await;
        let requested = &self.config.plan.take_over;
        let result = self
            .all_zones()
            .map(|zone| zone_result(zone, requested))
            .max()
            .unwrap_or(PublishRunResult::Empty);
        if result == PublishRunResult::Empty {
            let hint = if self.is_withdrawing {
                "check 'owner', 'zone' and 'txt_prefix'"
            } else {
                "check the container labels, and the names that are logged as 'name left \
                     alone'"
            };
            tracing::warn!(
                plugin = "publish",
                publisher = &*self.config.name,
                owner = &self.config.plan.owner,
                hint,
                "nothing was done: no record is ours"
            );
        }
        result
    }

    /// Deletes all of our records within the publisher's scope, ignoring the policy and the
    /// deletion limit.
    pub async fn withdraw(mut self) -> PublishRunResult {
        self.is_withdrawing = true;
        self.wanted = watch::channel(DesiredRecords::default()).1;
        let settings = &mut self.config.plan;
        settings.policy = SyncPolicy::Sync;
        settings.max_delete = RrsetDeletionLimit::Count(usize::MAX);
        settings.types = PUBLISHED_TYPES.to_vec();
        self.once().await
    }
}

/// Derives the result of the run for one zone from its report.
fn zone_result(zone: &ManagedZone, take_over: &BTreeSet<Name>) -> PublishRunResult {
    let is_left = zone.report.names.values().any(|entry| {
        matches!(
            entry.state,
            NamePublishStatusKind::Held
                | NamePublishStatusKind::Refused
                | NamePublishStatusKind::Waiting
        )
    });
    let is_blocked = take_over
        .iter()
        .filter_map(|name| zone.report.names.get(name))
        .any(|entry| {
            matches!(
                entry.state,
                NamePublishStatusKind::Manual
                    | NamePublishStatusKind::Foreign
                    | NamePublishStatusKind::Conflict
                    | NamePublishStatusKind::Private
                    | NamePublishStatusKind::Waiting
            )
        });
    match zone.report.failure {
        Some(_) => PublishRunResult::Failed,
        None if is_left || is_blocked || !zone.dry_run_changes.is_empty() => {
            PublishRunResult::Incomplete
        }
        None if zone.is_known => PublishRunResult::Done,
        None => PublishRunResult::Empty,
    }
}
