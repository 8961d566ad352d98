//! Finds the differences between two members that make their clients get different answers.

mod upstreams;

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_inspection::text::age::age;
use portolan_inspection::text::{count, display_name, join_abridged};
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use portolan_proto::Name;

use crate::report::{MemberFacts, ZoneReport};

const CLOCKS_DIFFER: ProblemKind = ProblemKind::warning("member_clock_differs");
const LACKS_BLOCKING: ProblemKind = ProblemKind::warning("member_lacks_blocking");
const LACKS_RECORDS: ProblemKind = ProblemKind::warning("member_lacks_records");
const LACKS_ZONE: ProblemKind = ProblemKind::warning("member_lacks_zone");
const ADDRESS_COPIED: ProblemKind = ProblemKind::warning("member_address_copied");
const LIST_DIFFERS: ProblemKind = ProblemKind::info("member_list_differs");

const MAX_CLOCK_DIFFERENCE: Duration = Duration::from_mins(1);

/// Members download at different times, so one in this many rules of a list may be missing.
const LIST_TOLERANCE: usize = 10;

const MAX_NAMED_ZONES: usize = 4;

/// One of the two members of a comparison.
#[derive(Clone, Copy)]
pub(crate) struct ComparedMember<'a> {
    pub(crate) name: &'a str,
    /// The current time on its clock, in seconds since 1970.
    pub(crate) clock: u64,
    pub(crate) facts: &'a MemberFacts,
}

/// Returns the differences between this member and another one.
pub(crate) fn between(own: ComparedMember<'_>, other: ComparedMember<'_>) -> Vec<Problem> {
    let mut found: Vec<_> = clocks(own, other).into_iter().collect();
    // A member that does not forward is no client's server.
    if own.facts.is_resolver && other.facts.is_resolver {
        for (has, lacks) in [(own, other), (other, own)] {
            found.extend(
                [
                    blocking,
                    records,
                    zones,
                    lists,
                    listeners,
                    upstreams::ignored_settings,
                ]
                .iter()
                .filter_map(|compare| compare(has, lacks)),
            );
        }
        found.extend(upstreams::other_public_servers(own, other));
    }
    found
}

/// Raises the first of the `found` problems about each subject, and clears all others.
pub(crate) fn report(reporter: &ProblemReporter, found: Vec<Problem>) {
    let by_subject: BTreeMap<_, _> = found
        .into_iter()
        .rev()
        .map(|problem| ((problem.kind, problem.subject.clone()), problem))
        .collect();
    for kind in [
        CLOCKS_DIFFER,
        LACKS_BLOCKING,
        LACKS_RECORDS,
        LACKS_ZONE,
        ADDRESS_COPIED,
        LIST_DIFFERS,
        upstreams::IGNORES_SETTINGS,
        upstreams::SERVERS_DIFFER,
    ] {
        reporter.replace(
            kind,
            by_subject
                .values()
                .filter(|problem| problem.kind == kind)
                .cloned(),
        );
    }
}

fn clocks(own: ComparedMember<'_>, other: ComparedMember<'_>) -> Option<Problem> {
    let difference = Duration::from_secs(own.clock.abs_diff(other.clock));
    let direction = if other.clock > own.clock {
        "ahead of"
    } else {
        "behind"
    };
    (difference >= MAX_CLOCK_DIFFERENCE).then(|| {
        let own = own.name;
        let other = other.name;
        let difference = age(difference);
        let title = format!("The clocks of {own} and {other} differ.");
        Problem::new(CLOCKS_DIFFER, other, title)
            .with_detail(format!(
                "That of {other} is {difference} {direction} the other. Offline times begin and \
                 end at different moments, and an earlier change can win against a later one."
            ))
            .with_remedy(
                "Run date on both hosts, and let the one that is wrong reach a time server.",
            )
    })
}

fn blocking(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> Option<Problem> {
    (has.facts.blocking.as_ref()?.is_in_use && lacks.facts.blocking.is_none()).then(|| {
        let has = has.name;
        let lacks = lacks.name;
        let title = format!("{lacks} blocks nothing, unlike {has}.");
        Problem::new(LACKS_BLOCKING, lacks, title)
            .with_detail("No list, rule or offline time applies to a device that asks it.")
            .with_remedy(format!(
                "Add blocklist to the configuration of {lacks}. If its clients should get no \
                 lists, exempt them there with except_clients."
            ))
    })
}

fn records(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> Option<Problem> {
    (has.facts.serves_custom_records
        && has.facts.has_custom_records
        && !lacks.facts.serves_custom_records)
        .then(|| {
            let has = has.name;
            let lacks = lacks.name;
            Problem::new(
                LACKS_RECORDS,
                lacks,
                format!("{lacks} does not serve the custom records, unlike {has}."),
            )
            .with_detail("A device that asks it gets the public answer for those names, or none.")
            .with_remedy(format!(
                "Add custom-records to the configuration of {lacks}."
            ))
        })
}

fn zones(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> Option<Problem> {
    let routes = lacks.facts.zones.as_ref()?;
    let reported = has.facts.zones.as_ref()?;
    let missing: Vec<_> = reported
        .iter()
        // A zone of the settings has no directive that could be copied.
        .filter(|report| !report.is_setting)
        .filter_map(
            |ZoneReport {
                 zone, upstreams, ..
             }| {
                let zone: Name = zone.parse().ok()?;
                let upstreams = upstreams.as_ref()?;
                // A zone also resolves if it is served there, or if its queries end at the same upstream.
                let resolves_it = |route: &ZoneReport| {
                    let is_equivalent = route
                        .upstreams
                        .as_ref()
                        .is_none_or(|others| !others.is_disjoint(upstreams));
                    route.zone.parse().is_ok_and(|apex: Name| {
                        apex == zone || is_equivalent && zone.is_within(&apex)
                    })
                };
                let is_its_upstream = lacks.facts.address.is_some_and(|address| {
                    upstreams.iter().any(|upstream| upstream.ip() == address)
                });
                (!is_its_upstream && !routes.iter().any(resolves_it)).then(|| display_name(&zone))
            },
        )
        .collect();
    (!missing.is_empty()).then(|| {
        let has = has.name;
        let lacks = lacks.name;
        let zones = join_abridged(&missing, MAX_NAMED_ZONES);
        let title = format!("{lacks} has no forward directive for {zones}, unlike {has}.");
        Problem::new(LACKS_ZONE, lacks, title)
            .with_detail(
                "A device gets different answers for those names, depending on the server that it \
                 asks.",
            )
            .with_remedy(format!("Copy the forward directive from {has} to {lacks}."))
    })
}

/// Finds a `bind` directive that was copied from another host.
fn listeners(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> Option<Problem> {
    let address = has
        .facts
        .address
        .filter(|address| !address.is_loopback() && lacks.facts.address != Some(*address))?;
    let mut for_network = lacks
        .facts
        .listeners
        .iter()
        .filter(|ip| !ip.is_some_and(|ip| ip.is_loopback()))
        .peekable();
    (for_network.peek().is_some() && for_network.all(|ip| *ip == Some(address))).then(|| {
        let has = has.name;
        let lacks = lacks.name;
        Problem::new(
            ADDRESS_COPIED,
            lacks,
            format!("No other machine can reach the DNS server on {lacks}."),
        )
        .with_detail(format!(
            "Apart from loopback addresses, it waits for {address}, which belongs to {has}."
        ))
        .with_remedy(format!(
            "Put the address of {lacks} into its bind directive, or into BIND for deploy/home."
        ))
    })
}

fn lists(has: ComparedMember<'_>, lacks: ComparedMember<'_>) -> Option<Problem> {
    let copies = &lacks.facts.blocking.as_ref()?.lists;
    has.facts.blocking.as_ref()?.lists.iter().find_map(|list| {
        let more = list.rules?;
        let fewer = copies
            .iter()
            .find(|copy| copy.source == list.source)?
            .rules?;
        let tolerance = if list.is_file {
            0
        } else {
            more / LIST_TOLERANCE
        };
        (more.saturating_sub(fewer) > tolerance).then(|| {
            let has = has.name;
            let lacks = lacks.name;
            let name = &list.name;
            Problem::new(
                LIST_DIFFERS,
                lacks,
                format!("{has} and {lacks} have different versions of the list {name}."),
            )
            .with_detail(format!(
                "It has {} on {has}, and {fewer} on {lacks}.",
                count(more, "rule")
            ))
            .with_remedy(
                "Run portolan block refresh. If the list is a file, copy it to both hosts.",
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the code and the subject of each difference between the resolvers `a` and `b`.
    fn compare(a: Value, b: Value) -> Vec<String> {
        let [a, b] = [a, b].map(|mut facts| {
            facts["is_resolver"] = facts.get("is_resolver").cloned().unwrap_or(json!(true));
            serde_json::from_value::<MemberFacts>(facts).unwrap()
        });
        let [a, b] = [("a", &a), ("b", &b)].map(|(name, facts)| ComparedMember {
            name,
            clock: 0,
            facts,
        });
        between(a, b)
            .into_iter()
            .map(|problem| format!("{} {}", problem.kind.code, problem.subject))
            .collect()
    }

    #[test]
    fn a_missing_feature_matters_only_if_it_is_in_use_and_the_member_has_clients() {
        let used = json!({"blocking": {"is_in_use": true}, "serves_custom_records": true, "has_custom_records": true});
        assert_eq!(
            compare(json!({}), used.clone()),
            ["member_lacks_blocking a", "member_lacks_records a"]
        );
        assert!(compare(used, json!({"is_resolver": false})).is_empty());
        assert!(
            compare(
                json!({"blocking": {}, "serves_custom_records": true}),
                json!({})
            )
            .is_empty()
        );
    }

    #[test]
    fn a_forwarded_zone_is_missing_unless_the_other_member_resolves_it_somehow() {
        let zone = |zone: &str, upstream: &str| json!({"zone": zone, "upstreams": [format!("{upstream}:53")]});
        let public = zone(".", "9.9.9.9");
        for (other, is_missing) in [
            (json!({"zones": [public]}), true),
            (json!({"zones": [zone(".", "192.0.2.1")]}), false),
            (json!({"zones": [public, zone("lan.", "192.0.2.2")]}), false),
            (json!({"zones": [public, {"zone": "lan."}]}), false),
            (json!({"zones": [public], "address": "192.0.2.1"}), false),
            (json!({}), false),
        ] {
            let found = compare(
                json!({"zones": [public, zone("lan.", "192.0.2.1")]}),
                other.clone(),
            );
            assert_eq!(
                found,
                Vec::from_iter(is_missing.then_some("member_lacks_zone b")),
                "{other}"
            );
        }
    }

    #[test]
    fn a_member_without_the_upstreams_of_the_settings_is_one_problem() {
        let applying = json!({
            "upstreams": {"takes_settings": true, "has_settings": true, "public": ["192.0.2.1"]},
            "zones": [{"zone": "lan.", "upstreams": ["192.0.2.2:53"], "is_setting": true}],
        });
        let other = json!({"upstreams": {"public": ["192.0.2.3"]}, "zones": []});
        assert_eq!(
            compare(applying.clone(), other),
            ["member_ignores_upstreams b"]
        );
        assert_eq!(compare(applying, json!({})), ["member_ignores_upstreams b"]);
        assert!(compare(json!({"upstreams": {"takes_settings": true}}), json!({})).is_empty());
    }

    #[test]
    fn public_upstreams_may_differ_if_one_member_asks_the_other() {
        let a = json!({"upstreams": {"public": ["192.0.2.53"]}, "address": "192.0.2.1"});
        let b = |upstream: &str| {
            json!({
                "upstreams": {"public": [format!("tls://{upstream}")]},
                "zones": [{"zone": ".", "upstreams": [format!("{upstream}:853")]}],
            })
        };
        assert_eq!(
            compare(a.clone(), b("192.0.2.54")),
            ["member_upstreams_differ b"]
        );
        assert!(compare(a.clone(), b("192.0.2.1")).is_empty());
        assert!(compare(a.clone(), a).is_empty());
    }

    #[test]
    fn downloads_of_a_list_may_differ_by_a_tenth() {
        let copy = |rules: usize| json!({"blocking": {"lists": [{"rules": rules}]}});
        assert!(compare(copy(1_000), copy(900)).is_empty());
        assert_eq!(compare(copy(1_000), copy(899)), ["member_list_differs b"]);
        let file = json!({"blocking": {"lists": [{"rules": 1_000, "is_file": true}]}});
        assert_eq!(compare(file, copy(999)), ["member_list_differs b"]);
    }

    #[test]
    fn a_member_may_wait_for_a_floating_address_but_not_for_that_of_another() {
        let a = json!({"address": "192.0.2.1"});
        let b = |listeners: Value| json!({"address": "192.0.2.2", "listeners": listeners});
        assert_eq!(
            compare(a.clone(), b(json!(["127.0.0.1", "192.0.2.1"]))),
            ["member_address_copied b"]
        );
        for listeners in [
            json!(["127.0.0.1", "192.0.2.53"]),
            json!(["192.0.2.1", "192.0.2.2"]),
            json!([null]),
            json!([]),
        ] {
            assert!(compare(a.clone(), b(listeners)).is_empty());
        }
    }
}
