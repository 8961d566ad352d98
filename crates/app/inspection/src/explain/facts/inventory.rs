//! Asks the inventories of the sources why a name is missing.

use std::time::Duration;

use portolan_server::QueryTrace;
use portolan_table::{ItemState, RecordSource};

use super::{UnservedNameReason, UnservedNameSource};
use crate::active::ActiveConfigSnapshot;
use crate::active::inspector::RecordSourceInfo;
use crate::items::AnswerCause;
use crate::records::owner::owner;
use crate::text::elapsed_since;

/// Returns the items that would have the queried name, each with the reason that its source gives.
pub(super) fn near_misses(
    config: &ActiveConfigSnapshot,
    trace: &QueryTrace,
    host: &str,
) -> Vec<UnservedNameSource> {
    asked_sources(config, trace)
        .filter_map(|source| source.inspector.inventory())
        .flat_map(|inventory| inventory.items_without(&trace.effective_name))
        .map(|(item, why, remedy)| UnservedNameSource {
            why: UnservedNameReason::LeftOut {
                cause: cause_of(item.facts().state),
                why,
                remedy: remedy.into(),
            },
            owner: owner(&RecordSource::Local(item), host),
        })
        .collect()
}

/// Returns the name of a group that is out of reach and could have the queried name, and the duration of its outage.
pub(super) fn away_group(
    config: &ActiveConfigSnapshot,
    trace: &QueryTrace,
    redact: fn(&str) -> String,
) -> Option<(String, Duration)> {
    asked_sources(config, trace)
        .filter(|source| {
            source
                .zones
                .iter()
                .any(|zone| trace.effective_name.is_within(zone))
        })
        .flat_map(|source| source.inspector.groups())
        .find_map(|group| Some((redact(&group.name), elapsed_since(group.away_since?))))
}

/// Iterates over the sources in which the query looks for its name.
fn asked_sources<'a>(
    config: &'a ActiveConfigSnapshot,
    trace: &'a QueryTrace,
) -> impl Iterator<Item = &'a RecordSourceInfo> {
    config.sources.iter().filter(|source| {
        trace
            .local
            .layers
            .iter()
            .any(|traced| traced.serves && source.owns_layer(traced.layer))
    })
}

fn cause_of(state: ItemState) -> AnswerCause {
    match state {
        ItemState::Stopped | ItemState::Restarting => AnswerCause::Stopped,
        ItemState::Unhealthy => AnswerCause::Unhealthy,
        ItemState::Running => AnswerCause::LeftOut,
    }
}
