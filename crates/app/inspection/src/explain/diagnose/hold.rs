//! Explains why a name is held.

use portolan_cluster::HOLD_LIMIT;
use portolan_docker::Linger;
use portolan_table::HoldReason;

use super::QueryDiagnosis;
use crate::items::{AnswerCause, RecordProvenance};
use crate::text::capitalize;

/// Diagnoses a name whose only container or service is in its linger time.
pub(super) fn diagnose_linger(
    linger: Linger,
    title: String,
    owner: &RecordProvenance,
) -> QueryDiagnosis {
    let title = match linger {
        Linger::Stopped(left) | Linger::Unhealthy(left) => {
            let seconds = left.as_secs().max(1);
            format!("{} for another {seconds} s.", title.trim_end_matches('.'))
        }
        Linger::Restarting | Linger::AwaitsReplacement | Linger::UntilRemoved => title,
    };
    let situation = match linger {
        Linger::Stopped(_) => "has stopped",
        Linger::Unhealthy(_) => "is not healthy",
        Linger::Restarting => "is restarting, and keeps its names meanwhile",
        Linger::AwaitsReplacement => "keeps its names until its replacement starts",
        Linger::UntilRemoved => "has stopped, and keeps its names until it is removed",
    };
    let text = format!("{} {situation}.", capitalize(&owner.phrase()));
    QueryDiagnosis::new(AnswerCause::Lingers, title, text)
}

/// Returns the sentences that say why the names from `host` are held, and for how long.
pub(super) fn describe(reason: HoldReason, host: &str) -> String {
    match reason {
        HoldReason::Stopped => {
            "The container has stopped or is unhealthy. Its names are held for the linger time."
                .to_owned()
        }
        HoldReason::Replacement => {
            "A replacement has been created, but has not started yet. The names are held for a \
             few minutes."
                .to_owned()
        }
        HoldReason::Removed => {
            "The name has just been removed from there. It is held for a few seconds, in case \
             the file is being saved."
                .to_owned()
        }
        HoldReason::EngineAway => format!(
            "Docker on {host} is not responding. Its last known names are held until it lists its \
             containers."
        ),
        HoldReason::MemberDown => format!(
            "Portolan on {host} cannot be reached, or has not listed its containers since it \
             restarted. Its last names are held for at most {} minutes.",
            HOLD_LIMIT.as_secs() / 60
        ),
    }
}

/// Returns the advice for a hold that lasts too long.
pub(super) fn remedy(reason: HoldReason, host: &str) -> String {
    match reason {
        HoldReason::Stopped => format!("If it should be running, check docker ps -a on {host}."),
        HoldReason::Replacement => format!(
            "If it should be running, check docker ps -a on {host}, or docker service ps for a service."
        ),
        HoldReason::Removed => format!("If it should stay, check the proxy's files on {host}."),
        HoldReason::EngineAway => format!("Check that Docker is running on {host}."),
        HoldReason::MemberDown => {
            format!("Check that Portolan is running on {host}, and that it reaches Docker.")
        }
    }
}
