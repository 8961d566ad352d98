//! The problems of pools.

use std::fmt::Display;
use std::net::IpAddr;

use portolan_problems::{Problem, ProblemKind};
use portolan_targets::{MAX_HOST_ADDRESSES, MAX_POOL_TARGETS};

use crate::status::{HostLookupStatus, PoolStatus, TargetHealthState};

pub(crate) const ALL_DOWN: ProblemKind = ProblemKind::critical("all_down");
pub(crate) const TARGET_DOWN: ProblemKind = ProblemKind::warning("target_down");
pub(crate) const TARGET_UNRESOLVED: ProblemKind = ProblemKind::warning("target_unresolved");
pub(crate) const TARGET_TRUNCATED: ProblemKind = ProblemKind::warning("target_truncated");
pub(crate) const NO_PUBLIC_ADDRESS: ProblemKind = ProblemKind::warning("no_public_address");
pub(crate) const ABSTAINS: ProblemKind = ProblemKind::warning("pool_abstains");

const PLUGIN: &str = "pool";

/// The maximum number of targets that the detail of a problem names.
const MAX_NAMED: usize = 3;

/// The cause shown for a target that passes its checks on this server, but is down because other
/// cluster members report it as failing.
pub(crate) const OUTVOTED: &str = "other members see it down";

pub(crate) fn all_down(pool: &PoolStatus) -> Problem {
    let down = || {
        pool.targets
            .iter()
            .filter(|(it, _)| it.state == TargetHealthState::Down)
    };
    let causes = down().take(MAX_NAMED).map(|(target, cause)| {
        let cause = cause.as_deref().unwrap_or(OUTVOTED);
        format!("{} is down ({cause}). ", target.address)
    });
    let remedy = match down().next() {
        Some(_) => "Restore a target, or correct the check. portolan pools shows each target.",
        None if !pool.hosts.is_empty() => {
            "Start the targets, or correct their host names. portolan pools shows each target."
        }
        None => "All targets are switched off. Switch one on in the configuration.",
    };
    let title = format!("No target of {} is up.", pool.name);
    problem(ALL_DOWN, &pool.name, pool.name.to_string(), title)
        .with_detail(causes.collect::<String>() + "The all_down setting decides the answer.")
        .with_remedy(remedy)
}

pub(crate) fn target_down(
    pool: &str,
    address: IpAddr,
    failure: Option<&(String, String)>,
) -> Problem {
    let title = format!("The target {address} of {pool} is down.");
    let detail = match failure {
        Some((check, cause)) => format!("The check {check} fails: {cause}."),
        None => "Other cluster members see it down.".to_owned(),
    };
    problem(TARGET_DOWN, pool, target_subject(pool, address), title)
        .with_detail(detail)
        .with_remedy("Restore the target, or correct the check. portolan pools shows each target.")
}

pub(crate) fn target_unresolved(pool: &str, host: &HostLookupStatus, error: &str) -> Problem {
    let name = &host.name;
    let title = format!("Cannot resolve the target {name} of {pool}.");
    let effect = if host.addresses.is_empty() {
        "It is not served."
    } else {
        "Its last known addresses stay in the pool."
    };
    problem(TARGET_UNRESOLVED, pool, target_subject(pool, name), title)
        .with_detail(format!("The lookup failed: {error}. {effect}"))
        .with_remedy(
            "Start the service, or correct the name. A container name resolves only if this \
             server is on the same Docker network.",
        )
}

pub(crate) fn target_truncated(pool: &str, host: &str) -> Problem {
    let title = format!("Some addresses of the target {host} of {pool} are not used.");
    problem(TARGET_TRUNCATED, pool, target_subject(pool, host), title)
        .with_detail(format!(
            "A pool uses up to {MAX_HOST_ADDRESSES} addresses of a host name, and up to \
             {MAX_POOL_TARGETS} in total."
        ))
        .with_remedy("Use host names with fewer addresses, or split the pool.")
}

pub(crate) fn target_subject(pool: &str, target: impl Display) -> String {
    format!("{target} ({pool})")
}

pub(crate) fn no_address(pool: &str) -> Problem {
    let title = format!("The pool {pool} has no address.");
    problem(NO_PUBLIC_ADDRESS, pool, pool.to_owned(), title)
        .with_detail("Its targets depend on the public address, which is not known.")
        .with_remedy("Add wan-address if it is missing. Otherwise run portolan wan for the cause.")
}

pub(crate) fn abstains() -> Problem {
    let title = "This server does not vote on the targets of pools.";
    Problem::new(ABSTAINS, "", title)
        .with_plugin(PLUGIN)
        .with_detail(
            "Its checks fail for most targets that other members can reach, so it follows their \
             votes.",
        )
        .with_remedy("Check the routes and firewalls between this host and the targets.")
}

fn problem(kind: ProblemKind, pool: &str, subject: String, title: String) -> Problem {
    Problem::new(kind, subject, title)
        .with_plugin(PLUGIN)
        .with_zone(&pool)
}
