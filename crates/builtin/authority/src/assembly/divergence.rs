//! Reports cluster members that have different contents of a zone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;
use tokio::time::Instant;
use tracing::warn;

use crate::problems::subject;

/// The cluster members whose copy of one zone differs from this server's, with the first and the
/// last time that each announced the differing content.
#[derive(Debug, Default)]
pub(super) struct DivergentZoneMembers(BTreeMap<Arc<str>, (Instant, Instant)>);

impl DivergentZoneMembers {
    /// Records that a member has announced a version of `zone`. `differs_in` is the zone's
    /// directive if the contents differ, and `None` if they are equal or the zone is not served.
    pub(super) fn update(
        &mut self,
        zone: &Name,
        member: &Arc<str>,
        differs_in: Option<&'static str>,
        now: Instant,
        reporter: &ProblemReporter,
    ) {
        let members = &mut self.0;
        members.retain(|_, (_, last)| now < *last + DIVERGENCE_EXPIRY);
        match differs_in {
            Some(plugin)
                if members.len() < MAX_DIVERGENT_MEMBERS || members.contains_key(member) =>
            {
                let (first, last) = members.entry(Arc::clone(member)).or_insert((now, now));
                *last = now;
                if *first + DIVERGENCE_GRACE_PERIOD <= now {
                    let member = &**member;
                    reporter.raise_with(zone_differs(zone, member, plugin), |problem| {
                        warn!(
                            %zone,
                            member,
                            problem = problem.kind.code,
                            hint = problem.remedy,
                            "members have different contents of the zone"
                        );
                    });
                }
            }
            _ => {
                if members.remove(member).is_some() {
                    reporter.clear(ZONE_DIFFERS, &member_subject(zone, member));
                }
            }
        }
    }
}

/// Builds the problem report for a cluster member whose records in a zone differ from this
/// server's.
fn zone_differs(apex: &Name, member: &str, plugin: &'static str) -> Problem {
    let title = format!(
        "The zone {} has different contents here and on {member}.",
        subject(apex)
    );
    Problem::new(ZONE_DIFFERS, member_subject(apex, member), title)
        .with_detail("Clients and secondaries get different answers from the two members.")
        .with_remedy(
            "Compare the output of portolan records on both. They need the same zone files, \
             hosts files and DNSSEC keys.",
        )
        .with_plugin(plugin)
        .with_zone(apex)
        .with_lifetime(VERSION_LIFETIME)
}

/// Returns the subject that identifies the problem report about a cluster member's differing copy
/// of a zone.
fn member_subject(apex: &Name, member: &str) -> String {
    format!("{} on {member}", subject(apex))
}

const ZONE_DIFFERS: ProblemKind = ProblemKind::warning("zone_differs");

/// The time after which a cluster member's announced zone version is stale. Members repeat their
/// versions every second, so one that is silent for this long has left or no longer has the zone.
const VERSION_LIFETIME: Duration = Duration::from_secs(30);

/// The time that a member's zone content may differ, as it does while changes propagate, before a
/// problem is raised.
const DIVERGENCE_GRACE_PERIOD: Duration = Duration::from_mins(1);

/// The time after which a cluster member that has not announced its zone version again is
/// forgotten.
const DIVERGENCE_EXPIRY: Duration = Duration::from_mins(2);

/// The maximum number of cluster members with differing content that are tracked per zone.
const MAX_DIVERGENT_MEMBERS: usize = 256;
