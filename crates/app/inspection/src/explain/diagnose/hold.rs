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

/// Returns the sentences that say why the names of `owner` are held, and for how long.
pub(super) fn describe(reason: HoldReason, owner: &RecordProvenance) -> String {
    let cause = (owner.source_kind().hold)(reason, &owner.host).cause;
    if reason != HoldReason::MemberDown {
        return cause;
    }
    let days = HOLD_LIMIT.as_secs() / 86_400;
    format!("{cause} Its last names are held while the host is up, for at most {days} days.")
}

/// Returns the advice for a hold that lasts too long.
pub(super) fn remedy(reason: HoldReason, owner: &RecordProvenance) -> String {
    (owner.source_kind().hold)(reason, &owner.host).remedy
}
