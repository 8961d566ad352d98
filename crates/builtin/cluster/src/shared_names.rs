//! Finds the pattern-derived names that lead to containers on several hosts.
//!
//! Such a name has the addresses of all of them. That suits replicas, but two containers that only
//! happen to be called the same cannot be told apart by it. The server cannot know which is the
//! case, so it mentions all such names in one problem that raises no alarm.

use std::collections::{BTreeMap, BTreeSet};

use portolan_problems::Problem;
use portolan_proto::{Name, Rdata};
use portolan_replication::{ActiveRecord, MemberId, is_derived};
use portolan_table::{SourceKind, SourceOrigin};

use crate::problems;

/// The number of names, and of hosts for each name, that the problem lists.
const MAX_LISTED: usize = 3;

/// The name of the server's own container. Every member has one, and any of them will do.
const OWN_CONTAINER: &str = "portolan";

/// The records of each name.
type RecordsByName<'a> = BTreeMap<&'a Name, Vec<ActiveRecord<'a>>>;

/// Returns the problem that mentions the shared names among `records`, if there are any. Names for
/// which `is_reported` holds have a problem of their own.
pub(crate) fn find<'a>(
    records: impl Iterator<Item = ActiveRecord<'a>> + Clone,
    is_reported: impl Fn(&Name) -> bool,
) -> Option<Problem> {
    // A cluster without patterns needs no index.
    if !records.clone().any(|record| is_derived(record.key)) {
        return None;
    }

    let mut names = RecordsByName::new();
    for record in records.filter(|record| !matches!(record.row.rdata, Rdata::Ptr(_))) {
        names.entry(&record.row.owner).or_default().push(record);
    }
    let mut shared: Vec<_> = names
        .iter()
        .filter(|(name, records)| is_shared(records) && !is_reported(name))
        .collect();
    // The shortest name that is not a wildcard stands for all.
    shared.sort_by_key(|(name, _)| (name.is_wildcard(), name.label_count()));
    let (first, first_records) = *shared.first()?;
    let title = match shared.len() {
        1 => format!("Containers on several hosts are called {}.", text(first)),
        count => format!("Containers on several hosts share {count} names."),
    };
    let mut examples: Vec<String> = shared
        .iter()
        .take(MAX_LISTED)
        .map(|(name, records)| format!("{} leads to {}", text(name), describe_hosts(records)))
        .collect();
    if shared.len() > MAX_LISTED {
        examples.push(format!("and {} more", shared.len() - MAX_LISTED));
    }
    let examples = examples.join("; ");
    let problem = Problem::new(problems::SHARED_NAME, "", title)
        .with_plugin(problems::PLUGIN)
        .with_zone(&text(first))
        .with_detail(format!("Clients reach any one of them: {examples}."))
        .with_remedy(remedy(first, first_records, &names));
    Some(problem)
}

/// Returns whether the records of a name all come from patterns, and differ between two members.
fn is_shared(records: &[ActiveRecord<'_>]) -> bool {
    let is_from_pattern = |record: &ActiveRecord<'_>| {
        is_derived(record.key)
            && record
                .origin
                .of_kind(SourceKind::CONTAINER_WORD)
                .is_some_and(|container| &*container.name != OWN_CONTAINER)
    };
    if records.len() < 2 || !records.iter().all(is_from_pattern) {
        return false;
    }
    // Two processes of one member overlap during a restart.
    let mut answers_by_member: BTreeMap<&str, BTreeSet<&Rdata>> = BTreeMap::new();
    for record in records {
        let of_member = answers_by_member.entry(record.member.name()).or_default();
        of_member.insert(&record.row.rdata);
    }
    let distinct_answers: BTreeSet<_> = answers_by_member.values().collect();
    distinct_answers.len() > 1
}

/// Says how to tell apart the containers behind the `records` of the name `shared`.
fn remedy(shared: &Name, records: &[ActiveRecord<'_>], names: &RecordsByName<'_>) -> String {
    let containers: BTreeMap<_, _> = records
        .iter()
        .map(|record| (record.member, record.origin))
        .collect();
    let own_names = containers
        .iter()
        .take(MAX_LISTED)
        .map(|(member, origin)| shortest_own_name(member, origin, names).map(text));
    if let Some(own_names) = own_names.collect::<Option<Vec<_>>>() {
        let own_names = own_names.join(" or ");
        return format!("To reach a particular one, use its own name, such as {own_names}.");
    }
    let zone = shared.parent().map(|zone| text(&zone)).unwrap_or_default();
    let pattern = format!("{{container}}.{{node}}.{zone}");
    format!(
        "Unless they are replicas, rename one, or add the pattern {} to names on each host.",
        pattern.trim_end_matches('.')
    )
}

/// Returns the shortest name of a container that leads to no other member.
fn shortest_own_name<'a>(
    member: &MemberId,
    origin: &SourceOrigin,
    names: &RecordsByName<'a>,
) -> Option<&'a Name> {
    names
        .iter()
        .filter(|(name, _)| !name.is_wildcard())
        .filter(|(_, records)| records.iter().all(|record| record.member == member))
        .filter(|(_, records)| records.iter().any(|record| record.origin == origin))
        .map(|(name, _)| *name)
        .min_by_key(|name| name.as_wire().len())
}

fn describe_hosts(records: &[ActiveRecord<'_>]) -> String {
    let all: BTreeSet<&str> = records.iter().map(|record| record.member.name()).collect();
    let listed: Vec<&str> = all.iter().copied().take(MAX_LISTED).collect();
    match (all.len() - listed.len(), &listed[..]) {
        (0, [first @ .., last]) if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        (0, _) => listed.concat(),
        (more, _) => format!("{} and {more} more", listed.join(", ")),
    }
}

fn text(name: &Name) -> String {
    name.to_string().trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use portolan_replication::DERIVED_KEY_BIT;
    use portolan_table::RecordRow;

    use super::*;

    /// A member's name, a container, its DNS name, and the last octet of its address. A DNS name
    /// that starts with `=` comes from a label.
    type Claim<'a> = (&'a str, &'a str, &'a str, u8);

    #[test]
    fn the_hosts_and_the_own_names_of_the_containers_are_mentioned() {
        let mut claims = vec![("a", "ui", "ui.lan", 1), ("b", "ui", "ui.lan", 2)];
        claims.push(("a", "ui", "ui.a.lan", 1));
        let problem = problem_of(&claims).unwrap();
        assert_eq!(
            problem.title,
            "Containers on several hosts are called ui.lan."
        );
        assert!(problem.detail.ends_with("ui.lan leads to a and b."));
        assert!(problem.remedy.contains("{container}.{node}.lan to"));
        claims.push(("b", "ui", "ui.b.lan", 2));
        let remedy = problem_of(&claims).unwrap().remedy;
        assert!(remedy.ends_with("ui.a.lan or ui.b.lan."), "{remedy}");
    }

    #[test]
    fn many_shared_names_are_one_short_problem() {
        let names: Vec<_> = (0..100).map(|number| format!("c{number}.lan")).collect();
        let claims = names
            .iter()
            .flat_map(|it| [("a", "c", &**it, 1), ("b", "c", &**it, 2)]);
        let problem = problem_of(&claims.collect::<Vec<_>>()).unwrap();
        assert_eq!(
            problem.title,
            "Containers on several hosts share 100 names."
        );
        assert!(problem.detail.len() < 200 && problem.detail.ends_with("97 more."));
    }

    #[test]
    fn a_name_that_is_unambiguous_or_deliberate_is_not_mentioned() {
        for claims in [
            [("a", "ui", "ui.lan", 1), ("b", "ui", "ui.lan", 1)],
            [("a", "ui", "ui.lan", 1), ("a", "ui2", "ui.lan", 2)],
            [("a", "ui", "ui.lan", 1), ("b", "ui", "=ui.lan", 2)],
            [
                ("a", "portolan", "ui.lan", 1),
                ("b", "portolan", "ui.lan", 2),
            ],
            [
                ("a", "db", "reported.lan", 1),
                ("b", "db", "reported.lan", 2),
            ],
        ] {
            assert_eq!(problem_of(&claims), None, "{claims:?}");
        }
    }

    fn problem_of(claims: &[Claim<'_>]) -> Option<Problem> {
        let owned: Vec<_> = claims
            .iter()
            .map(|(member, container, name, last)| {
                let row = RecordRow::new(
                    name.trim_start_matches('=').parse().unwrap(),
                    Rdata::A([192, 0, 2, *last].into()),
                    60,
                );
                let key = if name.starts_with('=') {
                    1
                } else {
                    DERIVED_KEY_BIT
                };
                let origin = crate::testing::container_origin(container);
                (MemberId::new(member, 1), key, origin, row)
            })
            .collect();
        let records = owned.iter().map(|(member, key, origin, row)| ActiveRecord {
            member,
            key: *key,
            origin,
            row,
        });
        find(records, |name| text(name) == "reported.lan")
    }
}
