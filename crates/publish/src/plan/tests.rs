//! What happens to a name, by what is wanted and what is there.
//!
//! `A 1` is an address, `CNAME x` an alias; behind them stands whose they are: `[me]`,
//! `[you]`, `[old]` for one that is taken over, nothing for nobody. `A - [me]` is a mark
//! without its record, `/60` a TTL that is not 300.

use portolan_feed::Ground;
use portolan_feed::Wish;

use super::*;
use crate::mark::Program;
use crate::model::Model;

/// Settings with our owner, `home`, that take over what external-dns-docker has as `dock`.
pub(crate) fn settings() -> Settings {
    Settings {
        owner: "home".to_owned(),
        policy: Policy::Sync,
        scope: Scope::default(),
        types: vec![Rtype::A, Rtype::AAAA, Rtype::CNAME],
        networks: Networks::default(),
        target: None,
        ttl: 300,
        min_ttl: 0,
        has_apex_alias: false,
        max_delete: MaxDelete::Share(50),
        adopt: vec![Adopted {
            program: Program::ExternalDnsDocker,
            owner: "dock".to_owned(),
        }],
        seal: None,
        max_ttl: u32::MAX,
        proxied: None,
        ownership: Ownership::Txt,
        places: places(),
        has_provider_specific: false,
        take_over: BTreeSet::new(),
    }
}

/// Where marks are by default.
pub(crate) fn places() -> Places {
    Places::new("_portolan-%{record_type}", "_any")
}

/// A name below the zone, or the zone itself.
fn name(text: &str) -> Name {
    match text {
        "@" => Model::apex(),
        _ => format!("{text}.example.org").parse().unwrap(),
    }
}

/// The value of a type that a word stands for.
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

/// The wishes in a text, one a source: `A 1 2; AAAA 1`, with a TTL `A 1 /5`.
pub(crate) fn wishes(of: &Name, text: &str) -> Vec<Wish> {
    let wishes = text
        .split(';')
        .map(str::trim)
        .filter(|text| !text.is_empty());
    let wish = |text: &str| {
        let (rtype, values) = text.split_once(' ').unwrap();
        let rtype = rtype.parse().unwrap();
        let (ttls, values): (Vec<&str>, Vec<&str>) =
            values.split(' ').partition(|word| word.starts_with('/'));
        Wish {
            name: of.clone(),
            data: values.iter().map(|word| value(rtype, word)).collect(),
            ttl: ttls
                .first()
                .map(|ttl| ttl.trim_matches('/').parse().unwrap()),
            proxied: None,
            provider_specific: None,
            publishers: Vec::new(),
            ground: Ground::Labelled,
        }
    };
    wishes.map(wish).collect()
}

/// Puts what a text says into a zone.
fn put(model: &mut Model, of: &Name, text: &str) {
    for text in text
        .split(';')
        .map(str::trim)
        .filter(|text| !text.is_empty())
    {
        let mut words = text.split(' ');
        let rtype: Rtype = words.next().unwrap().parse().unwrap();
        let (mut ttl, mut data) = (300, Vec::new());
        for word in words {
            let place = places().of(of, rtype);
            match word {
                "[me]" => model.add_text(&place.unwrap(), &mark::text("home")),
                "[you]" => model.add_text(&place.unwrap(), &mark::text("away")),
                "[old]" => {
                    let place = format!("external-dns-docker-owner.{of}").parse().unwrap();
                    let text = "heritage=external-dns-docker,external-dns-docker/owner=dock";
                    model.add_text(&place, text);
                }
                "-" => {}
                word if word.starts_with('/') => ttl = word.trim_matches('/').parse().unwrap(),
                word => data.push(word),
            }
        }
        for word in data {
            let mut rdata = Vec::new();
            match rtype {
                Rtype::TXT => rdata = mark::rdata(word),
                Rtype::MX => rdata.extend(b"\0\x0a\x04mail\0"),
                Rtype::NS => rdata.extend(b"\x02ns\0"),
                _ => value(rtype, word).write_to(&mut rdata),
            }
            model.add(of, rtype, ttl, rdata);
        }
    }
}

/// What a zone has of a name, in the words of [`put`].
fn shown(model: &Model, of: &Name) -> String {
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
        let place = places().of(of, rtype);
        let mark = place.and_then(|place| model.0.get(&(place, Rtype::TXT)));
        if set.is_none() && mark.is_none() || *of == Model::apex() && rtype == Rtype::NS {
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
                Rtype::TXT => mark::joined(&rdata).unwrap(),
                _ => "x".to_owned(),
            };
            text.push(' ');
            text.push_str(&word);
        }
        if ttl != 300 {
            text.push_str(&format!(" /{ttl}"));
        }
        let texts = mark.into_iter().flat_map(|(_, data)| data);
        for rdata in texts {
            let owner = mark::owner(&mark::joined(rdata).unwrap(), "external-dns");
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

/// Plans for one name, has the plan done, and shows what is there then and the state. What
/// was done is all that there was to do.
fn outcome(of: &str, wanted: &str, there: &str, settings: &Settings) -> (String, Option<State>) {
    let of = name(of);
    let mut model = Model::new();
    put(&mut model, &of, there);
    let wishes = wishes(&of, wanted);
    let planned = plan(&wishes, &model.zone(), settings);
    assert!(planned.changes.len() <= 1, "{planned:?}");
    model.apply(&planned, &settings.owner);
    let again = plan(&wishes, &model.zone(), settings);
    assert_eq!(again.changes, [], "{wanted} | {there}");
    let state = planned.kept.get(&of).map(|kept| kept.state);
    (shown(&model, &of), state)
}

#[test]
fn a_name_becomes_what_is_wanted_if_it_is_ours() {
    use State::{Conflict, Foreign, Manual};
    for (case, wanted, there, expected, state) in [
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
        let found = outcome("app", wanted, there, &settings());
        assert_eq!(
            found,
            (expected.to_owned(), state),
            "case {case}: {wanted} | {there}"
        );
    }
}

#[test]
fn a_takeover_replaces_what_is_in_the_way_and_nothing_else() {
    let takeover = Settings {
        take_over: [name("app")].into(),
        ..settings()
    };
    for (wanted, there, expected) in [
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
        let found = outcome("app", wanted, there, &takeover).0;
        assert_eq!(found, expected, "{wanted} | {there}");

        // Without the request nothing changes, and the plan says whether one would help.
        let mut model = Model::new();
        put(&mut model, &name("app"), there);
        let planned = plan(&wishes(&name("app"), wanted), &model.zone(), &settings());
        assert_eq!(planned.changes, [], "{wanted} | {there}");
        let is_claimable = planned.claimable.contains(&name("app"));
        assert_eq!(is_claimable, found.contains("[me]"), "{wanted} | {there}");
    }
    assert_eq!(outcome("other", "A 1", "A 2", &takeover).0, "A 2");
}

#[test]
fn types_that_are_not_managed_are_no_conflict() {
    for (types, wanted, there, expected, state) in [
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
        (Rtype::A, "A 1", "CNAME x", "CNAME x", Some(State::Conflict)),
        (Rtype::CNAME, "CNAME x", "A 1", "A 1", Some(State::Conflict)),
    ] {
        let settings = Settings {
            types: vec![types],
            take_over: [name("app")].into(),
            ..settings()
        };
        let found = outcome("app", wanted, there, &settings);
        assert_eq!(found, (expected.to_owned(), state), "{wanted} | {there}");
    }
}

#[test]
fn a_mark_of_the_current_format_beats_one_of_the_old_format() {
    let settings = Settings {
        adopt: vec![Adopted {
            program: Program::ExternalDns(mark::Affixes::default()),
            owner: "staging".to_owned(),
        }],
        ..settings()
    };
    for (current, old, is_adopted) in [
        (Some("production"), "staging", false),
        (Some("staging"), "production", true),
        (None, "staging", true),
    ] {
        let mut model = Model::new();
        put(&mut model, &name("app"), "A 2");
        model.add_text(&name("app"), &mark::text(old));
        if let Some(current) = current {
            model.add_text(&name("a-app"), &mark::text(current));
        }
        let planned = plan(&wishes(&name("app"), "A 1"), &model.zone(), &settings);
        let state = planned.kept.get(&name("app")).map(|kept| kept.state);
        assert_eq!(
            planned.changes.len(),
            usize::from(is_adopted),
            "{current:?}"
        );
        assert_eq!(state, (!is_adopted).then_some(State::Foreign));
    }
}

#[test]
fn only_zones_that_can_contain_names_of_the_scope_are_selected() {
    let zones = ["@", "a", "x.a", "y.a", "b"].map(name).into();
    let domain = |text, is_below| Domain {
        name: name(text),
        is_below,
    };
    for (domains, excluded, expected) in [
        (vec![domain("a", true)], vec![], &["a", "x.a", "y.a"][..]),
        (vec![domain("c", false)], vec![], &["@"]),
        (vec![domain("w.x.a", false)], vec![], &["x.a"]),
        (vec![], vec![domain("a", true)], &["@", "a", "b"]),
    ] {
        let scope = Scope {
            domains,
            excluded,
            ..Scope::default()
        };
        let selected: BTreeSet<Name> = scope.select_zones(&zones).into_iter().collect();
        assert_eq!(selected, expected.iter().map(|it| name(it)).collect());
    }
}

#[test]
fn policies_leave_out_what_they_forbid() {
    for (policy, wanted, there, expected) in [
        (Policy::UpsertOnly, "", "A 1 [me]", "A 1 [me]"),
        (Policy::UpsertOnly, "A 2", "A 1 [me]", "A 2 [me]"),
        (Policy::UpsertOnly, "CNAME x", "A 1 [me]", "CNAME x [me]"),
        (Policy::CreateOnly, "", "A 1 [me]", "A 1 [me]"),
        (Policy::CreateOnly, "A 1", "", "A 1 [me]"),
    ] {
        let settings = Settings {
            policy,
            ..settings()
        };
        assert_eq!(
            outcome("app", wanted, there, &settings).0,
            expected,
            "{policy:?}"
        );
    }
    let mut model = Model::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let settings = Settings {
        policy: Policy::CreateOnly,
        ..settings()
    };
    let wishes = wishes(&name("app"), "A 2");
    let planned = plan(&wishes, &model.zone(), &settings);
    assert_eq!(planned.changes, []);
}

#[test]
fn ttls_are_compared_as_they_are_written() {
    let raised = Settings {
        min_ttl: 60,
        ..settings()
    };
    // A TTL below the least one is the least one, in the zone as well.
    for (wanted, there, expected) in [
        ("A 1 /5", "A 1 /60 [me]", "A 1 /60 [me]"),
        ("A 1 /5; A 1 /90", "A 1 /90 [me]", "A 1 /60 [me]"),
        ("A 1 /90; A 2", "", "A 1 2 /90 [me]"),
        ("CNAME x /90", "CNAME x [me]", "CNAME x /90 [me]"),
    ] {
        assert_eq!(
            outcome("app", wanted, there, &raised).0,
            expected,
            "{wanted}"
        );
    }
}

#[test]
fn spelling_makes_no_change() {
    // Case of letters, the final dot and zeros in an address are no difference.
    let wish = Wish {
        name: "App.Example.ORG.".parse().unwrap(),
        data: vec![Rdata::Aaaa("2001:DB8:0::1".parse().unwrap())],
        ttl: None,
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        ground: Ground::Labelled,
    };
    let mut model = Model::new();
    put(&mut model, &name("app"), "AAAA 1 [me]");
    let planned = plan([&wish], &model.zone(), &settings());
    assert_eq!(planned.changes, []);
}

#[test]
fn names_where_nobody_would_see_them_are_left_alone() {
    let mut model = Model::new();
    // Other servers have what is below `sub`.
    put(&mut model, &name("sub"), "NS x");
    let long = [
        "a".repeat(60),
        "b".repeat(60),
        "c".repeat(60),
        "d".repeat(50),
    ]
    .join(".");
    let cases: [(Name, State); 6] = [
        // In none of the zones.
        ("app.example.net".parse().unwrap(), State::Outside),
        ("notexample.org".parse().unwrap(), State::Outside),
        (name("sub"), State::Outside),
        (name("a.sub"), State::Outside),
        // No room for the mark.
        (name(&long), State::Outside),
        (name("_any"), State::Outside),
    ];
    let mut all: Vec<Wish> = cases
        .iter()
        .flat_map(|(name, _)| wishes(name, "A 1"))
        .collect();
    all.extend(wishes(&name("app"), "A 1"));
    let planned = plan(&all, &model.zone(), &settings());
    for (name, state) in &cases {
        assert_eq!(
            planned.kept.get(name).map(|kept| kept.state),
            Some(*state),
            "{name}"
        );
    }
    let changed: Vec<&Name> = planned.changes.iter().map(|change| &change.name).collect();
    assert_eq!(changed, [&name("app")]);
}

#[test]
fn a_zone_is_an_alias_only_where_the_provider_can_do_that() {
    // Beside its SOA and NS no alias can stand.
    let found = outcome("@", "CNAME x", "", &settings());
    assert_eq!(found, (String::new(), Some(State::Conflict)));
    assert_eq!(outcome("@", "A 1", "", &settings()).0, "A 1 [me]");
    let model = Model::new();
    let settings = Settings {
        has_apex_alias: true,
        ..settings()
    };
    let wishes = wishes(&Model::apex(), "CNAME x");
    let planned = plan(&wishes, &model.zone(), &settings);
    assert_eq!(planned.kept, BTreeMap::new());
    assert_eq!(planned.changes.len(), 1);
}

#[test]
fn private_addresses_stay_at_home() {
    let public = |target| Settings {
        networks: Networks {
            allowed: vec![Network::Public],
            excluded: Vec::new(),
        },
        target,
        ..settings()
    };
    let alias = Target::Alias("h.example.net".parse().unwrap());
    let address = Target::Addresses(vec!["203.0.113.9".parse().unwrap()]);
    for (wanted, target, expected, state) in [
        // All addresses are private.
        ("A 192.168.0.5", None, "", Some(State::Private)),
        ("A 192.168.0.5", Some(alias), "CNAME h [me]", None),
        ("A 192.168.0.5", Some(address), "A 203.0.113.9 [me]", None),
        // Some are.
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
    // One that was published is so no more.
    let found = outcome("app", "A 192.168.0.5", "A 192.168.0.5 [me]", &public(None));
    assert_eq!(found, (String::new(), Some(State::Private)));
}

#[test]
fn a_name_whose_host_has_no_address_stays_as_it_is() {
    let unknown = [Wish {
        data: Vec::new(),
        ..wishes(&name("app"), "A 1").remove(0)
    }];
    let mut model = Model::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let planned = plan(&unknown, &model.zone(), &settings());
    assert_eq!(planned.changes, []);
    assert_eq!(planned.kept[&name("app")].state, State::Waiting);
}

#[test]
fn many_deletions_wait_to_be_confirmed() {
    let names: Vec<Name> = (0..40).map(|n| name(&format!("n{n}"))).collect();
    let mut model = Model::new();
    for name in &names {
        put(&mut model, name, "A 1 [me]");
    }
    let mut wanted: Vec<Wish> = names[..10]
        .iter()
        .flat_map(|name| wishes(name, "A 2"))
        .collect();
    wanted.extend(wishes(&name("new"), "A 1"));
    for (max_delete, expected) in [
        (None, (41, 0)),
        (Some(MaxDelete::Share(50)), (11, 30)),
        (Some(MaxDelete::Share(75)), (41, 0)),
        (Some(MaxDelete::Count(29)), (11, 30)),
        (Some(MaxDelete::Count(30)), (41, 0)),
    ] {
        let mut planned = plan(&wanted, &model.zone(), &settings());
        if let Some(max_delete) = max_delete {
            planned.hold(max_delete, &BTreeSet::new());
        }
        let held = planned
            .kept
            .values()
            .filter(|kept| kept.state == State::Held);
        assert_eq!(
            (planned.changes.len(), held.count()),
            expected,
            "{max_delete:?}"
        );
    }
    // A few always go.
    let mut planned = plan(&wishes(&names[0], "A 1"), &model.zone(), &settings());
    planned.changes.truncate(5);
    planned.hold(MaxDelete::Count(1), &BTreeSet::new());
    assert_eq!(planned.changes.len(), 5);
}

#[test]
fn a_mark_beside_other_texts_proves_nothing() {
    // What stands beside ours would go with it.
    let mut model = Model::new();
    put(&mut model, &name("app"), "A 1 [me]");
    let place = places().of(&name("app"), Rtype::A).unwrap();
    model.add_text(&place, "by hand");
    for wanted in ["A 2", ""] {
        let wanted = wishes(&name("app"), wanted);
        let planned = plan(&wanted, &model.zone(), &settings());
        assert_eq!(planned.changes, [], "{wanted:?}");
    }
}

#[test]
fn an_encrypted_mark_of_external_dns_is_taken_over() {
    let key = b"0123456789abcdef0123456789abcdef";
    let sealed = "cG9ydG9sYW4tbm9uAHq6NNfqFj71xPNe1Qhxkkk72RpybAbfQD7Feugloiys7UF+q79IvVaI9ns91pj\
                  OnCzEogRovB0b2Fo4Et0jR7vSyaPt4w==";
    let mut model = Model::new();
    put(&mut model, &name("app"), "A 1; TXT spf");
    // Both of those that older versions write; the second stands beside the SPF record.
    model.add_text(&name("a-app"), sealed);
    model.add_text(&name("app"), sealed);
    let settings = Settings {
        adopt: vec![Adopted {
            program: Program::ExternalDns(mark::Affixes::default()),
            owner: "old".to_owned(),
        }],
        seal: Some(Seal::new(key).unwrap()),
        ..settings()
    };
    let wanted = wishes(&name("app"), "A 1");
    let planned = plan(&wanted, &model.zone(), &settings);
    model.apply(&planned, "home");
    assert_eq!(shown(&model, &name("app")), "A 1 [me]; TXT spf");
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
fn names_outside_the_scope_are_neither_made_nor_deleted() {
    let domain = |name: Name, is_below| Domain { name, is_below };
    let scope = Scope {
        shared: Vec::new(),
        domains: vec![domain(name("in"), true)],
        excluded: vec![domain(name("x.in"), false)],
        pattern: Some("^[^0-9]*$".parse().unwrap()),
        excluded_pattern: Some("ü".parse().unwrap()),
    };
    let settings = Settings {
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
