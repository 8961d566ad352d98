//! Finds the members that send the same names to different upstreams.

use portolan_inspection::text::join_abridged;
use portolan_problems::{Problem, ProblemKind};

use super::ComparedMember;

pub(super) const IGNORES_SETTINGS: ProblemKind = ProblemKind::warning("member_ignores_upstreams");
pub(super) const SERVERS_DIFFER: ProblemKind = ProblemKind::info("member_upstreams_differ");

const MAX_NAMED_SERVERS: usize = 4;

/// Returns whether `has` applies upstreams from the settings, and `lacks` takes none from there.
fn ignores_settings_of(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> bool {
    let applying = &has.facts.upstreams;
    applying.takes_settings && applying.has_settings && !lacks.facts.upstreams.takes_settings
}

pub(super) fn ignored_settings(
    has: ComparedMember<'_>,
    lacks: ComparedMember<'_>,
) -> Option<Problem> {
    if !ignores_settings_of(has, lacks) {
        return None;
    }
    let has = has.name;
    let lacks = lacks.name;
    let title = format!("{lacks} does not apply the upstreams in the settings, unlike {has}.");
    let problem = Problem::new(IGNORES_SETTINGS, lacks, title)
        .with_detail("It keeps the settings, but forwards as its own Corefile says.")
        .with_remedy(format!(
            "Upgrade {lacks} if it runs an earlier release, and add the line `settings` to its `forward .` \
             directive."
        ));
    Some(problem)
}

pub(super) fn other_public_servers(
    own: ComparedMember<'_>,
    other: ComparedMember<'_>,
) -> Option<Problem> {
    let own_servers = &own.facts.upstreams.public;
    let other_servers = &other.facts.upstreams.public;
    // A member of an earlier release reports none.
    if own_servers == other_servers || other_servers.is_empty() {
        return None;
    }
    let is_explained =
        |one, another| forwards_to(one, another) || ignores_settings_of(one, another);
    if is_explained(own, other) || is_explained(other, own) {
        return None;
    }

    let with_variable: Vec<_> = [own, other]
        .iter()
        .filter(|member| member.facts.upstreams.uses_variable)
        .map(|member| member.name)
        .collect();
    let remedy = if !own.facts.upstreams.takes_settings || !other.facts.upstreams.takes_settings {
        "If the same clients use both, give both the same `forward .` directive.".to_owned()
    } else if with_variable.is_empty() {
        "If the same clients use both, run `portolan upstreams set SERVER`.".to_owned()
    } else {
        format!(
            "If the same clients use both, remove the variable UPSTREAMS on {}, and run `portolan upstreams \
             set SERVER`.",
            with_variable.join(" and ")
        )
    };
    let title = format!("{} and {} have different upstreams.", own.name, other.name);
    let detail = format!(
        "{}, and {}. If only one of them filters, a device gets either answer.",
        describe(own),
        describe(other)
    );
    let problem = Problem::new(SERVERS_DIFFER, other.name, title)
        .with_detail(detail)
        .with_remedy(remedy);
    Some(problem)
}

/// Returns whether `member` gets its public answers from `other`.
fn forwards_to(member: ComparedMember<'_>, other: ComparedMember<'_>) -> bool {
    let Some(address) = other.facts.address.filter(|address| !address.is_loopback()) else {
        return false;
    };
    let zones = member.facts.zones.iter().flatten();
    zones
        .filter(|report| report.zone == ".")
        .flat_map(|report| report.upstreams.iter().flatten())
        .any(|upstream| upstream.ip() == address)
}

fn describe(member: ComparedMember<'_>) -> String {
    let servers: Vec<_> = member.facts.upstreams.public.iter().cloned().collect();
    let servers = join_abridged(&servers, MAX_NAMED_SERVERS);
    format!("{} asks {servers}", member.name)
}
