//! Table-driven tests of the planner for one name.
//!
//! `A 1` is an address and `CNAME x` an alias. The owner follows: `[me]`, `[you]`, `[old]` for an
//! adopted one, or nothing for no owner. `A - [me]` is an ownership record without its RRset, and
//! `/60` is a TTL other than 300.

use portolan_table::{DesiredRecord, PublishPrecedence, RecordPriority};

use super::*;
use crate::model::ModelZone;
use crate::ownership::ForeignPublisher;
use crate::settings::PublisherConfig;

/// Returns settings with the owner id `home` that adopt the records of external-dns-docker's owner
/// `dock`.
pub(crate) fn settings() -> PublishPlanSettings {
    PublishPlanSettings {
        owner: "home".to_owned(),
        adopt: vec![RecordAdoptionRule {
            program: ForeignPublisher::ExternalDnsDocker,
            owner: "dock".to_owned(),
        }],
        ..PublisherConfig::default().plan
    }
}

/// Returns the default naming scheme for ownership records.
pub(crate) fn default_ownership_names() -> OwnershipNameScheme {
    OwnershipNameScheme::new("_portolan-%{record_type}", "_any")
}

/// Expands a name relative to the zone; `@` is the apex.
fn name(text: &str) -> Name {
    match text {
        "@" => ModelZone::apex(),
        _ => format!("{text}.example.org").parse().unwrap(),
    }
}

/// Expands the short form of a value, such as `1` for `192.0.2.1`.
fn value(rtype: Rtype, word: &str) -> Rdata {
    let number = || word.parse::<u8>().unwrap();
    match rtype {
        Rtype::A => match word.parse() {
            Ok(address) => Rdata::A(address),
            Err(_) => Rdata::A([192, 0, 2, number()].into()),
        },
        Rtype::AAAA => Rdata::Aaaa([0x2001, 0xdb8, 0, 0, 0, 0, 0, number().into()].into()),
        Rtype::CNAME => Rdata::Cname(format!("{word}.example.net").parse().unwrap()),
        _ => panic!("{rtype}"),
    }
}

/// Parses desired records, one per source: `A 1 2; AAAA 1`, or `A 1 /5` with a TTL.
pub(crate) fn desired(of: &Name, text: &str) -> Vec<DesiredRecord> {
    let desired = text
        .split(';')
        .map(str::trim)
        .filter(|text| !text.is_empty());
    let parse_one = |text: &str| {
        let (rtype, values) = text.split_once(' ').unwrap();
        let rtype = rtype.parse().unwrap();
        let (ttls, values): (Vec<&str>, Vec<&str>) =
            values.split(' ').partition(|word| word.starts_with('/'));
        DesiredRecord {
            name: of.clone(),
            data: values.iter().map(|word| value(rtype, word)).collect(),
            ttl: ttls
                .first()
                .map(|ttl| ttl.trim_matches('/').parse().unwrap()),
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            priority: RecordPriority::Active,
            precedence: PublishPrecedence::Labelled,
        }
    };
    desired.map(parse_one).collect()
}

/// Adds the records described by `text` to the zone.
fn put(model: &mut ModelZone, of: &Name, text: &str) {
    for text in text
        .split(';')
        .map(str::trim)
        .filter(|text| !text.is_empty())
    {
        let mut words = text.split(' ');
        let rtype: Rtype = words.next().unwrap().parse().unwrap();
        let mut ttl = 300;
        let mut data = Vec::new();
        for word in words {
            let ownership_name = default_ownership_names().name_for(of, rtype);
            match word {
                "[me]" => model.add_text(&ownership_name.unwrap(), &ownership::text("home")),
                "[you]" => model.add_text(&ownership_name.unwrap(), &ownership::text("away")),
                "[old]" => {
                    let ownership_name = format!("external-dns-docker-owner.{of}").parse().unwrap();
                    let text = "heritage=external-dns-docker,external-dns-docker/owner=dock";
                    model.add_text(&ownership_name, text);
                }
                "-" => {}
                word if word.starts_with('/') => ttl = word.trim_matches('/').parse().unwrap(),
                word => data.push(word),
            }
        }
        for word in data {
            let mut rdata = Vec::new();
            match rtype {
                Rtype::TXT => rdata = ownership::txt_rdata(word),
                Rtype::MX => rdata.extend(b"\0\x0a\x04mail\0"),
                Rtype::NS => rdata.extend(b"\x02ns\0"),
                _ => value(rtype, word).write_to(&mut rdata),
            }
            model.add(of, rtype, ttl, rdata);
        }
    }
}

/// Renders a name's records in the notation of [`put`].
fn rendered(model: &ModelZone, of: &Name) -> String {
    let mut shown = Vec::new();
    for rtype in [
        Rtype::A,
        Rtype::AAAA,
        Rtype::CNAME,
        Rtype::TXT,
        Rtype::MX,
        Rtype::NS,
    ] {
        let set = model.0.get(&(of.clone(), rtype));
        let ownership_name = default_ownership_names().name_for(of, rtype);
        let ownership =
            ownership_name.and_then(|ownership_name| model.0.get(&(ownership_name, Rtype::TXT)));
        let is_absent = set.is_none() && ownership.is_none();
        let is_apex_ns = *of == ModelZone::apex() && rtype == Rtype::NS;
        if is_absent || is_apex_ns {
            continue;
        }
        let mut text = rtype.to_string();
        let (ttl, data) = set.cloned().unwrap_or((300, BTreeSet::new()));
        if data.is_empty() {
            text.push_str(" -");
        }
        for rdata in data {
            let word = match rtype {
                Rtype::A if rdata.starts_with(&[192, 0, 2]) => rdata[3].to_string(),
                Rtype::A => <[u8; 4]>::try_from(&rdata[..])
                    .map(|octets| std::net::Ipv4Addr::from(octets).to_string())
                    .unwrap(),
                Rtype::AAAA => rdata[15].to_string(),
                Rtype::CNAME => String::from_utf8_lossy(&rdata[1..=rdata[0].into()]).into_owned(),
                Rtype::TXT => ownership::txt_text(&rdata).unwrap(),
                _ => "x".to_owned(),
            };
            text.push(' ');
            text.push_str(&word);
        }
        if ttl != 300 {
            text.push_str(&format!(" /{ttl}"));
        }
        let texts = ownership.into_iter().flat_map(|(_, data)| data);
        for rdata in texts {
            let owner = ownership::owner_id(&ownership::txt_text(rdata).unwrap(), "external-dns");
            text.push_str(match owner.as_deref() {
                Some("home") => " [me]",
                Some("away") => " [you]",
                _ => " [?]",
            });
        }
        shown.push(text);
    }
    let old = format!("external-dns-docker-owner.{of}").parse().unwrap();
    if model.0.contains_key(&(old, Rtype::TXT)) {
        shown.push("[old]".to_owned());
    }
    shown.join("; ")
}

/// Plans and applies the changes for one name, checks that a second plan is empty, and returns the
/// resulting records and state.
fn outcome(
    of: &str,
    wanted: &str,
    existing: &str,
    settings: &PublishPlanSettings,
) -> (String, Option<NamePublishStatusKind>) {
    let of = name(of);
    let mut model = ModelZone::new();
    put(&mut model, &of, existing);
    let desired = desired(&of, wanted);
    let planned = plan(&desired, &model.zone(), settings);
    assert!(planned.changes.len() <= 1, "{planned:?}");
    model.apply(&planned, &settings.owner);
    let again = plan(&desired, &model.zone(), settings);
    assert_eq!(again.changes, [], "{wanted} | {existing}");
    let state = planned.skipped.get(&of).map(|kept| kept.state);
    (rendered(&model, &of), state)
}

#[test]
fn only_names_that_we_own_are_changed() {
    use NamePublishStatusKind::{Conflict, Foreign, Manual};
    for (case, wanted, existing, expected, state) in [
        (1, "A 1", "", "A 1 [me]", None),
        (2, "A 1", "A 1 [me]", "A 1 [me]", None),
        (3, "A 1 2", "A 1 [me]", "A 1 2 [me]", None),
        (4, "A 1", "A - [me]", "A 1 [me]", None),
        (5, "", "A 1 [me]", "", None),
        (6, "", "A - [me]", "", None),
        (7, "A 1", "A 2", "A 2", Some(Manual)),
        (7, "AAAA 1", "A 2", "A 2", Some(Manual)),
        (8, "A 1", "A 1", "A 1", Some(Manual)),
        (9, "A 1", "A 2 [you]", "A 2 [you]", Some(Foreign)),
        (9, "A 1", "A - [you]", "A - [you]", Some(Foreign)),
        (10, "A 1", "CNAME x", "CNAME x", Some(Conflict)),
        (11, "CNAME x", "A 1 [me]", "CNAME x [me]", None),
        (11, "CNAME x", "A 1 [me]; AAAA 1 [me]", "CNAME x [me]", None),
        (11, "A 1", "CNAME x [me]", "A 1 [me]", None),
        (11, "CNAME y", "CNAME x [me]", "CNAME y [me]", None),
        (
            12,
            "CNAME x",
            "A 1 [me]; MX x",
            "A 1 [me]; MX x",
            Some(Conflict),
        ),
        (13, "CNAME x; A 1", "", "A 1 [me]", None),
        (14, "CNAME x; CNAME y", "CNAME y [me]", "CNAME y [me]", None),
        (14, "CNAME y; CNAME x", "", "CNAME x [me]", None),
        (15, "A 1", "A 1 [me]", "A 1 [me]", None),
        (16, "A 1; A 2", "A 1 [me]", "A 1 2 [me]", None),
        (17, "A 1", "A 1 [me]; AAAA 1 [me]", "A 1 [me]", None),
        (17, "A 1; AAAA 1", "A 1 [me]", "A 1 [me]; AAAA 1 [me]", None),
        (21, "A 1", "A 1 [me]; TXT spf", "A 1 [me]; TXT spf", None),
        (21, "", "A 1 [me]; TXT spf", "TXT spf", None),
        (32, "A 1", "A 1 [old]", "A 1 [me]", None),
        (32, "A 1", "A 2 [old]", "A 1 [me]", None),
        (
            32,
            "A 1; AAAA 1",
            "A 1 [old]; AAAA 1",
            "A 1 [me]; AAAA 1 [me]",
            None,
        ),
        (33, "", "A 1 [old]", "A 1; [old]", Some(Foreign)),
        (
            33,
            "A 1",
            "A 1 [old]; AAAA 1",
            "A 1 [me]; AAAA 1; [old]",
            Some(Foreign),
        ),
    ] {
        let found = outcome("app", wanted, existing, &settings());
        assert_eq!(
            found,
            (expected.to_owned(), state),
            "case {case}: {wanted} | {existing}"
        );
    }
}

#[test]
fn a_takeover_replaces_only_the_blocking_records() {
    let takeover = PublishPlanSettings {
        take_over: [name("app")].into(),
        ..settings()
    };
    for (wanted, existing, expected) in [
        ("A 1", "A 1", "A 1 [me]"),
        ("A 1", "A 2 3; TXT spf", "A 1 [me]; TXT spf"),
        ("A 1; AAAA 1", "AAAA 2", "A 1 [me]; AAAA 1 [me]"),
        ("A 1", "A 2; AAAA 2", "A 1 [me]; AAAA 2"),
        ("A 1", "A 2 [you]", "A 1 [me]"),
        ("A 1", "A - [you]", "A 1 [me]"),
        ("A 1", "CNAME x", "A 1 [me]"),
        ("A 1", "CNAME x [old]", "A 1 [me]"),
        ("CNAME y", "CNAME x [you]", "CNAME y [me]"),
        ("CNAME x", "A 1 [you]; AAAA 1", "CNAME x [me]"),
        ("A 1", "AAAA 2", "AAAA 2"),
        ("A 1", "CNAME x; AAAA - [you]", "AAAA - [you]; CNAME x"),
        ("CNAME x", "A 1; MX x", "A 1; MX x"),
        ("", "A 1", "A 1"),
    ] {
        let found = outcome("app", wanted, existing, &takeover).0;
        assert_eq!(found, expected, "{wanted} | {existing}");

        // Without the request nothing changes, and the plan reports whether a takeover would help.
        let mut model = ModelZone::new();
        put(&mut model, &name("app"), existing);
        let planned = plan(&desired(&name("app"), wanted), &model.zone(), &settings());
        assert_eq!(planned.changes, [], "{wanted} | {existing}");
        let is_claimable = planned.claimable.contains(&name("app"));
        assert_eq!(
            is_claimable,
            found.contains("[me]"),
            "{wanted} | {existing}"
        );
    }
    assert_eq!(outcome("other", "A 1", "A 2", &takeover).0, "A 2");
}

#[test]
fn types_that_are_not_managed_are_no_conflict() {
    for (types, wanted, existing, expected, state) in [
        (Rtype::AAAA, "AAAA 1", "A 1", "A 1; AAAA 1 [me]", None),
        (
            Rtype::A,
            "A 1",
            "AAAA 1 [you]",
            "A 1 [me]; AAAA 1 [you]",
            None,
        ),
        (
            Rtype::A,
            "A 1",
            "CNAME - [you]",
            "A 1 [me]; CNAME - [you]",
            None,
        ),
        (
            Rtype::CNAME,
            "CNAME x",
            "A - [you]",
            "A - [you]; CNAME x [me]",
            None,
        ),
        (
            Rtype::A,
            "A 1",
            "CNAME x",
            "CNAME x",
            Some(NamePublishStatusKind::Conflict),
        ),
        (
            Rtype::CNAME,
            "CNAME x",
            "A 1",
            "A 1",
            Some(NamePublishStatusKind::Conflict),
        ),
    ] {
        let settings = PublishPlanSettings {
            types: vec![types],
            take_over: [name("app")].into(),
            ..settings()
        };
        let found = outcome("app", wanted, existing, &settings);
        assert_eq!(found, (expected.to_owned(), state), "{wanted} | {existing}");
    }
}

#[test]
fn a_current_ownership_record_overrides_one_of_the_old_format() {
    let settings = PublishPlanSettings {
        adopt: vec![RecordAdoptionRule {
            program: ForeignPublisher::ExternalDns(ownership::OwnershipNameAffixes::default()),
            owner: "staging".to_owned(),
        }],
        ..settings()
    };
    for (current, old, is_adopted) in [
        (Some("production"), "staging", false),
        (Some("staging"), "production", true),
        (None, "staging", true),
    ] {
        let mut model = ModelZone::new();
        put(&mut model, &name("app"), "A 2");
        model.add_text(&name("app"), &ownership::text(old));
        if let Some(current) = current {
            model.add_text(&name("a-app"), &ownership::text(current));
        }
        let planned = plan(&desired(&name("app"), "A 1"), &model.zone(), &settings);
        let state = planned.skipped.get(&name("app")).map(|kept| kept.state);
        assert_eq!(
            planned.changes.len(),
            usize::from(is_adopted),
            "{current:?}"
        );
        assert_eq!(
            state,
            (!is_adopted).then_some(NamePublishStatusKind::Foreign)
        );
    }
}

#[test]
fn only_zones_that_can_contain_names_of_the_scope_are_selected() {
    let zones = ["@", "a", "x.a", "y.a", "b"].map(name).into();
    let domain = |text, is_below| DomainFilter {
        name: name(text),
        is_below,
    };
    for (domains, excluded, expected) in [
        (vec![domain("a", true)], vec![], &["a", "x.a", "y.a"][..]),
        (vec![domain("c", false)], vec![], &["@"]),
        (vec![domain("w.x.a", false)], vec![], &["x.a"]),
        (vec![], vec![domain("a", true)], &["@", "a", "b"]),
    ] {
        let scope = PublishNameScope {
            domains,
            excluded,
            ..PublishNameScope::default()
        };
        let selected: BTreeSet<Name> = scope.select_zones(&zones).into_iter().collect();
        assert_eq!(selected, expected.iter().map(|it| name(it)).collect());
    }
}

#[test]
fn policies_leave_out_what_they_forbid() {
    for (policy, wanted, existing, expected) in [
        (SyncPolicy::UpsertOnly, "", "A 1 [me]", "A 1 [me]"),
        (SyncPolicy::UpsertOnly, "A 2", "A 1 [me]", "A 2 [me]"),
        (
            SyncPolicy::UpsertOnly,
            "CNAME x",
            "A 1 [me]",
            "CNAME x [me]",
        ),
        (SyncPolicy::CreateOnly, "", "A 1 [me]", "A 1 [me]"),
        (SyncPolicy::CreateOnly, "A 1", "", "A 1 [me]"),
    ] {
        let settings = PublishPlanSettings {
            policy,
            ..settings()
        };
        assert_eq!(
            outcome("app", wanted, existing, &settings).0,
            expected,
            "{policy:?}"
        );
    }
    let mut model = ModelZone::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let settings = PublishPlanSettings {
        policy: SyncPolicy::CreateOnly,
        ..settings()
    };
    let desired = desired(&name("app"), "A 2");
    let planned = plan(&desired, &model.zone(), &settings);
    assert_eq!(planned.changes, []);
}

#[test]
fn ttls_are_clamped_before_they_are_compared() {
    let raised = PublishPlanSettings {
        min_ttl: 60,
        ..settings()
    };
    // A TTL below the minimum is raised to it, also when compared with the zone.
    for (wanted, existing, expected) in [
        ("A 1 /5", "A 1 /60 [me]", "A 1 /60 [me]"),
        ("A 1 /5; A 1 /90", "A 1 /90 [me]", "A 1 /60 [me]"),
        ("A 1 /90; A 2", "", "A 1 2 /90 [me]"),
        ("CNAME x /90", "CNAME x [me]", "CNAME x /90 [me]"),
    ] {
        assert_eq!(
            outcome("app", wanted, existing, &raised).0,
            expected,
            "{wanted}"
        );
    }
}

#[test]
fn differences_in_notation_cause_no_change() {
    // Letter case, the final dot and zeros in an address are ignored.
    let record = DesiredRecord {
        name: "App.Example.ORG.".parse().unwrap(),
        data: vec![Rdata::Aaaa("2001:DB8:0::1".parse().unwrap())],
        ttl: None,
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        priority: RecordPriority::Active,
        precedence: PublishPrecedence::Labelled,
    };
    let mut model = ModelZone::new();
    put(&mut model, &name("app"), "AAAA 1 [me]");
    let planned = plan([&record], &model.zone(), &settings());
    assert_eq!(planned.changes, []);
}

#[test]
fn names_that_cannot_be_served_from_the_zone_are_skipped() {
    let mut model = ModelZone::new();
    // `sub` is delegated to other servers.
    put(&mut model, &name("sub"), "NS x");
    let long = [
        "a".repeat(60),
        "b".repeat(60),
        "c".repeat(60),
        "d".repeat(50),
    ]
    .join(".");
    let cases: [(Name, NamePublishStatusKind); 6] = [
        // In none of the zones.
        (
            "app.example.net".parse().unwrap(),
            NamePublishStatusKind::Outside,
        ),
        (
            "notexample.org".parse().unwrap(),
            NamePublishStatusKind::Outside,
        ),
        (name("sub"), NamePublishStatusKind::Outside),
        (name("a.sub"), NamePublishStatusKind::Outside),
        // No valid name for the ownership record.
        (name(&long), NamePublishStatusKind::Outside),
        (name("_any"), NamePublishStatusKind::Outside),
    ];
    let mut all: Vec<DesiredRecord> = cases
        .iter()
        .flat_map(|(name, _)| desired(name, "A 1"))
        .collect();
    all.extend(desired(&name("app"), "A 1"));
    let planned = plan(&all, &model.zone(), &settings());
    for (name, state) in &cases {
        assert_eq!(
            planned.skipped.get(name).map(|kept| kept.state),
            Some(*state),
            "{name}"
        );
    }
    let changed: Vec<&Name> = planned.changes.iter().map(|change| &change.name).collect();
    assert_eq!(changed, [&name("app")]);
}

#[test]
fn an_apex_alias_needs_provider_support() {
    // A CNAME cannot coexist with the SOA and NS records.
    let found = outcome("@", "CNAME x", "", &settings());
    assert_eq!(
        found,
        (String::new(), Some(NamePublishStatusKind::Conflict))
    );
    assert_eq!(outcome("@", "A 1", "", &settings()).0, "A 1 [me]");
    let model = ModelZone::new();
    let settings = PublishPlanSettings {
        has_apex_alias: true,
        ..settings()
    };
    let desired = desired(&ModelZone::apex(), "CNAME x");
    let planned = plan(&desired, &model.zone(), &settings);
    assert_eq!(planned.skipped, BTreeMap::new());
    assert_eq!(planned.changes.len(), 1);
}

#[test]
fn private_addresses_are_not_published() {
    let public = |target| PublishPlanSettings {
        networks: AddressFilter {
            allowed: vec![AddressRange::Public],
            excluded: Vec::new(),
        },
        target,
        ..settings()
    };
    let alias = SubstituteTarget::Alias("h.example.net".parse().unwrap());
    let address = SubstituteTarget::Addresses(vec!["203.0.113.9".parse().unwrap()]);
    for (wanted, target, expected, state) in [
        // All addresses are private.
        (
            "A 192.168.0.5",
            None,
            "",
            Some(NamePublishStatusKind::Private),
        ),
        ("A 192.168.0.5", Some(alias), "CNAME h [me]", None),
        ("A 192.168.0.5", Some(address), "A 203.0.113.9 [me]", None),
        // Only some are private.
        (
            "A 203.0.113.1 192.168.0.5",
            None,
            "A 203.0.113.1 [me]",
            None,
        ),
    ] {
        let found = outcome("app", wanted, "", &public(target));
        assert_eq!(found, (expected.to_owned(), state), "{wanted}");
    }
    // A private address that was published earlier is removed.
    let found = outcome("app", "A 192.168.0.5", "A 192.168.0.5 [me]", &public(None));
    assert_eq!(found, (String::new(), Some(NamePublishStatusKind::Private)));
}

#[test]
fn a_name_whose_host_has_no_address_stays_as_it_is() {
    let unknown = [DesiredRecord {
        data: Vec::new(),
        ..desired(&name("app"), "A 1").remove(0)
    }];
    let mut model = ModelZone::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let planned = plan(&unknown, &model.zone(), &settings());
    assert_eq!(planned.changes, []);
    assert_eq!(
        planned.skipped[&name("app")].state,
        NamePublishStatusKind::Waiting
    );
}

#[test]
fn many_deletions_wait_to_be_confirmed() {
    let names: Vec<Name> = (0..40).map(|n| name(&format!("n{n}"))).collect();
    let mut model = ModelZone::new();
    for name in &names {
        put(&mut model, name, "A 1 [me]");
    }
    let mut wanted: Vec<DesiredRecord> = names[..10]
        .iter()
        .flat_map(|name| desired(name, "A 2"))
        .collect();
    wanted.extend(desired(&name("new"), "A 1"));
    for (max_delete, expected) in [
        (None, (41, 0)),
        (Some(RrsetDeletionLimit::Share(50)), (11, 30)),
        (Some(RrsetDeletionLimit::Share(75)), (41, 0)),
        (Some(RrsetDeletionLimit::Count(29)), (11, 30)),
        (Some(RrsetDeletionLimit::Count(30)), (41, 0)),
    ] {
        let mut planned = plan(&wanted, &model.zone(), &settings());
        if let Some(max_delete) = max_delete {
            planned.hold_mass_deletion(max_delete, &BTreeSet::new());
        }
        let held = planned
            .skipped
            .values()
            .filter(|kept| kept.state == NamePublishStatusKind::Held);
        assert_eq!(
            (planned.changes.len(), held.count()),
            expected,
            "{max_delete:?}"
        );
    }
    // A small number of deletions never needs confirmation.
    let mut planned = plan(&desired(&names[0], "A 1"), &model.zone(), &settings());
    planned.changes.truncate(5);
    planned.hold_mass_deletion(RrsetDeletionLimit::Count(1), &BTreeSet::new());
    assert_eq!(planned.changes.len(), 5);
}

#[test]
fn an_ownership_record_next_to_other_txt_records_is_not_trusted() {
    // Deleting our ownership RRset would also delete the other TXT records.
    let mut model = ModelZone::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let ownership_name = default_ownership_names()
        .name_for(&name("app"), Rtype::A)
        .unwrap();
    model.add_text(&ownership_name, "by hand");
    for wanted in ["A 2", ""] {
        let wanted = desired(&name("app"), wanted);
        let planned = plan(&wanted, &model.zone(), &settings());
        assert_eq!(planned.changes, [], "{wanted:?}");
    }
}

#[test]
fn an_encrypted_ownership_record_of_external_dns_is_adopted() {
    let key = b"0123456789abcdef0123456789abcdef";
    let sealed = "cG9ydG9sYW4tbm9uAHq6NNfqFj71xPNe1Qhxkkk72RpybAbfQD7Feugloiys7UF+q79IvVaI9ns91pj\
                  OnCzEogRovB0b2Fo4Et0jR7vSyaPt4w==";
    let mut model = ModelZone::new();
    put(&mut model, &name("app"), "A 1; TXT spf");
    // Older versions write both of these; the second shares its name with the SPF record.
    model.add_text(&name("a-app"), sealed);
    model.add_text(&name("app"), sealed);
    let settings = PublishPlanSettings {
        adopt: vec![RecordAdoptionRule {
            program: ForeignPublisher::ExternalDns(ownership::OwnershipNameAffixes::default()),
            owner: "old".to_owned(),
        }],
        ownership_key: Some(OwnershipKey::new(key).unwrap()),
        ..settings()
    };
    let wanted = desired(&name("app"), "A 1");
    let planned = plan(&wanted, &model.zone(), &settings);
    model.apply(&planned, "home");
    assert_eq!(rendered(&model, &name("app")), "A 1 [me]; TXT spf");
    assert!(!model.0.contains_key(&(name("a-app"), Rtype::TXT)));
    assert_eq!(
        model
            .zone()
            .rrsets()
            .filter(|(_, set)| set.rtype() == Rtype::TXT)
            .count(),
        2
    );
}

#[test]
fn names_outside_the_scope_are_neither_created_nor_deleted() {
    let domain = |name: Name, is_below| DomainFilter { name, is_below };
    let scope = PublishNameScope {
        shared: Vec::new(),
        domains: vec![domain(name("in"), true)],
        excluded: vec![domain(name("x.in"), false)],
        pattern: Some("^[^0-9]*$".parse().unwrap()),
        excluded_pattern: Some("ü".parse().unwrap()),
    };
    let settings = PublishPlanSettings {
        scope,
        ..settings()
    };
    for (of, is_in) in [
        ("a.in", true),
        ("in", false),
        ("a.x.in", false),
        ("out", false),
        ("a1.in", false),
        ("bücher.in", false),
    ] {
        let made = outcome(of, "A 1", "", &settings).0;
        assert_eq!(made.is_empty(), !is_in, "{of}");
        let left = outcome(of, "", "A 1 [me]", &settings).0;
        assert_eq!(left.is_empty(), is_in, "{of}");
    }
}
