use super::*;
use crate::{InputFile, MergedZone, OverlayRrsets};

const FILE: &str = "@ SOA ns a 1 2 3 4 60\n@ NS ns\nwww A 192.0.2.2\nalias CNAME www\n";

fn name(label: &str) -> Name {
    let text = format!("{label}.example.org");
    text.trim_start_matches("@.").parse().unwrap()
}

fn zone(text: &str) -> Zone {
    let file = InputFile {
        name: "db".into(),
        octets: format!("$TTL 300\n{text}").into_bytes(),
    };
    Zone::read(&name("@"), file, &mut |_, _| Err(String::new()))
        .unwrap()
        .zone
}

/// Parses records in zone file syntax. The tree has an SOA only if `text` begins with one.
fn tree(text: &str) -> RecordTree {
    let has_soa = text.starts_with("@ SOA");
    let soa = if has_soa {
        ""
    } else {
        "@ SOA ns a 1 2 3 4 5\n"
    };
    let mut names: BTreeMap<Name, Vec<Rrset>> = BTreeMap::new();
    for (owner, set) in zone(&format!("{soa}{text}")).rrsets() {
        if has_soa || set.rtype() != Rtype::SOA {
            names.entry(owner).or_default().push(set.to_rrset());
        }
    }
    RecordTree::new(name("@")).with_names(names)
}

fn merged(dynamic: &RecordTree) -> MergedZone {
    let claims = dynamic.iter().map(|(name, sets)| {
        let claims = OverlayRrsets {
            dynamic: sets.to_vec(),
            ..OverlayRrsets::default()
        };
        (name, claims)
    });
    let base = MergedZone::new(dynamic.apply_structure(&zone(FILE)));
    base.with_claims(&claims.collect(), &[]).0
}

#[test]
fn added_changed_and_removed_names_are_reported() {
    let older = tree("a TXT 1\nb TXT 1\nc TXT 1\n");
    let other = tree("x TXT 2\n").rrsets(&name("x")).to_vec();
    let changes = [("a", Vec::new()), ("b", other.clone()), ("d", other)];
    let newer = older.with_names(changes.map(|(label, sets)| (name(label), sets)));
    assert_eq!(newer.changed_names(&older), ["a", "b", "d"].map(name));
    assert!(newer.rrsets(&name("a")).is_empty());
}

#[test]
fn a_new_serial_is_not_a_change_of_structure() {
    let older = tree("@ SOA ns a 1 2 3 4 5\n");
    assert!(tree("@ SOA ns a 9 2 3 4 5\n@ TXT x\n").has_same_structure(&older, &name("@")));
    assert!(!tree("@ SOA ns a 1 2 3 4 9\n").has_same_structure(&older, &name("@")));
}

#[test]
fn dynamic_records_include_the_apex_delegations_and_glue() {
    let text = "@ SOA dns b 1 2 3 4 9\n@ NS dns\nsub NS ns.sub\nns.sub A 192.0.2.3\n";
    let expected = zone(&format!("{text}www A 192.0.2.2\nalias CNAME www\n"));
    let hidden = "www AAAA 2001:db8::1\nalias NS elsewhere\n";
    let merged = merged(&tree(&format!("{text}{hidden}")));
    assert_eq!(merged.zone().digest(), expected.digest());
}

#[test]
fn other_sources_hide_exactly_the_rrsets_that_are_not_served() {
    for (label, record, is_hidden) in [
        ("www", "A 192.0.2.9", true),
        ("www", "AAAA 2001:db8::9", true),
        ("www", "CNAME a.example.", true),
        ("www", "TXT x", false),
        ("alias", "TXT x", true),
        ("alias", "NS a.example.", true),
        ("new", "CNAME a.example.", false),
        ("new", "NS a.example.", false),
    ] {
        let dynamic = tree(&format!("{label} {record}\n"));
        let owner = name(label);
        let merged = merged(&dynamic);
        let sets = dynamic.rrsets(&owner);
        let others = merged.other_rrsets(&zone(FILE), &owner, &OverlayRrsets::default());
        let rtype = sets[0].rtype();
        assert_eq!(others.hides(rtype), is_hidden, "{label} {record}");
        let served: Vec<Rrset> = merged
            .zone()
            .rrsets()
            .filter(|(name, _)| *name == owner)
            .map(|(_, set)| set.to_rrset())
            .collect();
        assert_eq!(others.served_with(sets), served, "{label} {record}");
        assert_eq!(!served.contains(&sets[0]), is_hidden, "{label} {record}");
    }
}
