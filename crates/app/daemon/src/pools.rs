//! Activates the pools of a configuration and their cluster voting.

use portolan_runtime::Tasks;
use portolan_targets::{HealthBallot, PeerHealthVotes};

use crate::clusters::RunningClusterMember;
use crate::source::{RecordSourceServices, RunningRecordSource};

/// Activates the health-checked address pools among `sources`. Until `tasks` are cancelled, they
/// share their health check results with the other members of the first of `clusters`.
pub(crate) fn hand_over(
    sources: &[RunningRecordSource],
    clusters: &[RunningClusterMember],
    parts: &RecordSourceServices,
    tasks: &Tasks,
) {
    let groups: Vec<_> = sources
        .iter()
        .filter_map(|it| it.info().inspector.pools().cloned())
        .collect();
    let mut members = clusters.iter().map(|it| it.cluster.votes());
    let voter = if groups.is_empty() {
        None
    } else {
        members.next()
    };
    parts.pools.serve(groups);
    match voter {
        Some((ballot, count)) => {
            let work = parts.pools.clone().vote(ballot, count);
            tasks.spawn(work);
        }
        None => parts.pools.set_votes(PeerHealthVotes::default()),
    }
    for (ballot, _) in members {
        ballot.send_replace(HealthBallot::new());
    }
}
