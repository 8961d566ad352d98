use portolan_console::editor::{EditAction, VersionCondition};
use portolan_corefile::position::{Located, SourcePosition};
use portolan_proto::Rcode;
use portolan_zone::{InputFile, MergedZone, OverlayRrsets, Zone};

use super::*;
use crate::rights::{AllowRule, AllowedNames, KeyRights};
use crate::testing::{SEED, apex, message, name, record, text};

/// A zone without a store. Another source provides the SOA, the NS and `web` unless it is seeded.
struct TestZone {
    records: ZoneRecords,
    provided: Option<Zone>,
    limits: ZoneLimits,
    rules: Vec<AllowRule>,
    store: StoreProperties,
}

impl TestZone {
    fn new() -> Self {
        let file = InputFile {
            name: "db".into(),
            octets: format!("{SEED}web A 192.0.2.80\n").into(),
        };
        let loaded = Zone::read(&apex(), file, &mut |_, _| Err(String::new()));
        Self {
            records: ZoneRecords::new(apex()),
            provided: Some(loaded.unwrap().zone),
            limits: ZoneLimits::default(),
            rules: vec![rule(AllowedNames::All, None)],
            store: StoreProperties::LOCAL,
        }
    }

    fn seeded() -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, SEED).unwrap();
        let (seed, _) = crate::seed::read(&apex(), file.path()).unwrap();
        let mut zone = Self::new();
        zone.provided = None;
        zone.records = seed;
        zone
    }

    /// Plans one batch and applies it.
    fn run(&mut self, requests: &[ChangeRequest]) -> Vec<RequestResult> {
        let others = |name: &Name| {
            Some(
                self.provided
                    .as_ref()
                    .map_or_else(OtherRrsets::default, |zone| {
                        let merged = MergedZone::new(zone.clone());
                        merged.other_rrsets(zone, name, &OverlayRrsets::default())
                    }),
            )
        };
        let context = RequestContext {
            origin: &ChangeOrigin::now("key k", None),
            limits: self.limits,
            others: &others,
            served_serial: None,
        };
        let mut planner = BatchPlanner::new(&self.records, self.store, BTreeSet::new());
        let results = requests
            .iter()
            .map_while(|it| planner.add(it, &context))
            .collect();
        if let Some((change, totals)) = planner.finish() {
            self.records.apply(&change);
            assert_eq!(self.records.totals, totals);
        }
        results
    }

    fn send(&mut self, message: UpdateMessage) -> RequestResult {
        let rights = KeyRights {
            rules: &self.rules,
            key: &name("k."),
            apex: &apex(),
        };
        prescan::check_update(&message, &rights, self.limits)?;
        self.run(&[ChangeRequest::Update(message)]).remove(0)
    }

    #[track_caller]
    fn expect(&mut self, update: &str, rcode: Rcode) {
        let before = (self.records.iter().collect::<Vec<_>>(), self.records.serial);
        let result = self.send(message(update));
        let actual = result
            .as_ref()
            .map_or_else(Refusal::rcode, |_| Rcode::NOERROR);
        assert_eq!(actual, rcode, "{update}: {result:?}");
        if result.is_err() {
            assert_eq!(
                before,
                (Vec::from_iter(self.records.iter()), self.records.serial)
            );
        }
    }

    /// Sends an update that must succeed, and checks the records of `owner` afterwards.
    #[track_caller]
    fn change(&mut self, update: &str, owner: &str, expected: &str) {
        self.expect(update, Rcode::NOERROR);
        assert_eq!(
            text(&self.records.rrsets(&name(owner))),
            expected,
            "{update}"
        );
    }

    fn edit(
        &mut self,
        line: &str,
        action: impl FnOnce(Vec<Vec<u8>>) -> EditAction,
        condition: VersionCondition,
    ) -> Result<(), RefusalKind> {
        let record = record(line);
        let edit = RecordEdit {
            name: record.owner,
            rtype: record.rtype,
            action: action(vec![record.rdata]),
            condition,
            author: "root".to_owned(),
            client: None,
        };
        prescan::check_edit(&apex(), &edit, self.limits).map_err(|it| it.kind)?;
        self.run(&[ChangeRequest::Edit(edit)])
            .remove(0)
            .map(drop)
            .map_err(|refusal| refusal.kind)
    }
}

fn rule(names: AllowedNames, types: Option<Vec<Rtype>>) -> AllowRule {
    let key = Located::new(name("k."), &SourcePosition::start_of("Corefile"));
    AllowRule { key, names, types }
}

#[test]
fn each_prerequisite_has_its_own_response_code() {
    let mut zone = TestZone::new();
    let records = "a.b 60 IN A 192.0.2.1; a.b 60 IN A 192.0.2.2; *.w 60 IN MX 1 Mail";
    zone.expect(records, Rcode::NOERROR);
    for (prerequisites, rcode) in [
        ("a.b 0 ANY ANY; a.b 0 ANY A; a.b 0 NONE TXT", Rcode::NOERROR),
        ("a.b 0 IN A 192.0.2.2; a.b 0 IN A 192.0.2.1", Rcode::NOERROR),
        ("*.w 0 IN MX 1 mAIL; web 0 IN A 192.0.2.80", Rcode::NOERROR),
        ("b 0 ANY ANY", Rcode::NXDOMAIN),
        ("x.w 0 ANY ANY", Rcode::NXDOMAIN),
        ("a.b 0 ANY TXT", Rcode::NXRRSET),
        ("a.b 0 IN A 192.0.2.1", Rcode::NXRRSET),
        ("a.b 0 IN A 192.0.2.1; web 0 NONE ANY", Rcode::YXDOMAIN),
        ("a.b 0 NONE A", Rcode::YXRRSET),
        ("a.b 1 ANY A", Rcode::FORMERR),
        ("a.b 0 ANY A 192.0.2.1", Rcode::FORMERR),
        ("a.b 0 CH A 192.0.2.1", Rcode::FORMERR),
        ("other. 0 ANY ANY", Rcode::NOTZONE),
    ] {
        zone.expect(&format!("{prerequisites} => t 60 IN TXT x"), rcode);
    }
}

#[test]
fn one_bad_record_rejects_the_whole_update() {
    for (bad, rcode) in [
        ("other. 60 IN A 192.0.2.1", Rcode::NOTZONE),
        ("a 60 IN A", Rcode::FORMERR),
        ("a 60 IN ANY", Rcode::FORMERR),
        ("a 0 ANY AXFR", Rcode::FORMERR),
        ("a 1 ANY A", Rcode::FORMERR),
        ("a 0 ANY A 192.0.2.1", Rcode::FORMERR),
        ("a 1 NONE A 192.0.2.1", Rcode::FORMERR),
        ("a 0 NONE ANY", Rcode::FORMERR),
        ("a 0 CH A 192.0.2.1", Rcode::FORMERR),
        ("@ 0 ANY DNSKEY", Rcode::REFUSED),
        ("@ 60 IN NS other.", Rcode::REFUSED),
        ("@ 0 ANY SOA", Rcode::REFUSED),
    ] {
        TestZone::new().expect(&format!("ok 60 IN A 192.0.2.1; {bad}"), rcode);
    }
}

#[test]
fn a_cname_stands_alone_and_replaces_the_previous_one() {
    let mut zone = TestZone::new();
    zone.change(
        "a 60 IN A 192.0.2.1; a 60 IN CNAME b.",
        "a",
        "60 A 192.0.2.1",
    );
    zone.change("a 0 ANY A; a 60 IN CNAME b.", "a", "60 CNAME b.");
    zone.change("a 60 IN TXT x; a 30 IN CNAME c.", "a", "30 CNAME c.");
    zone.change("a 0 NONE CNAME C.", "a", "");
}

#[test]
fn an_added_record_sets_the_ttl_and_only_changes_raise_the_serial() {
    let mut zone = TestZone::seeded();
    zone.change("a 60 IN MX 1 Mail.", "a", "60 MX 1 Mail.");
    zone.change("a 90 IN MX 1 mail.", "a", "90 MX 1 Mail.");
    assert_eq!(zone.records.serial, Some(9));
    zone.change(
        "a 0 ANY ANY; a 90 IN MX 1 Mail.; b 0 ANY A",
        "a",
        "90 MX 1 Mail.",
    );
    assert_eq!(zone.records.serial, Some(9));
    zone.change("a 2147483648 IN MX 2 b.", "a", "0 MX 1 Mail.; 0 MX 2 b.");
}

#[test]
fn a_seeded_zone_keeps_its_soa_and_its_last_name_server() {
    let mut zone = TestZone::seeded();
    let ignored = "@ 0 ANY ANY; @ 0 ANY NS; @ 0 ANY SOA; @ 0 NONE NS ns; \
                   @ 0 NONE SOA ns admin 7 1 2 3 4; @ 5 IN SOA a. b. 7 1 2 3 4; \
                   x 5 IN SOA a. b. 9 1 2 3 4; @ 5 IN CNAME a.; * 5 IN NS a.";
    assert!(zone.send(message(ignored)).unwrap().is_empty());
    let replaced = "@ 5 IN NS a.; @ 0 NONE NS ns; @ 5 IN SOA a. b. 100 1 2 3 4";
    zone.change(replaced, "@", "5 NS a.; 5 SOA a. b. 100 1 2 3 4");
    zone.expect("a 5 IN TXT x", Rcode::NOERROR);
    zone.expect(
        "@ 0 IN SOA a. b. 101 1 2 3 4 => @ 5 IN SOA c. d. 101 1 2 3 4",
        Rcode::NOERROR,
    );
    assert_eq!(zone.records.serial, Some(101));
}

#[test]
fn the_records_of_other_sources_cannot_be_changed() {
    let mut zone = TestZone::new();
    for update in [
        "web 60 IN A 192.0.2.1",
        "web 60 IN AAAA 2001:db8::1",
        "web 60 IN CNAME a.",
        "web 0 ANY A",
        "web 0 NONE A 192.0.2.80",
    ] {
        zone.expect(update, Rcode::REFUSED);
    }
    zone.change(
        "web 60 IN TXT x; web 0 NONE A 192.0.2.1",
        "web",
        "60 TXT \"x\"",
    );
    zone.change("web 0 ANY ANY", "web", "");

    // Records that another source has hidden since can still be deleted.
    let provided = zone.provided.take();
    zone.change("web 60 IN A 192.0.2.1", "web", "60 A 192.0.2.1");
    zone.provided = provided;
    zone.expect("web 0 IN A 192.0.2.1 =>", Rcode::NXRRSET);
    zone.change("web 0 ANY A", "web", "");
}

#[test]
fn a_key_changes_only_the_names_and_types_of_its_rules() {
    let mut zone = TestZone::new();
    zone.rules = vec![
        rule(AllowedNames::Apex, Some(vec![Rtype::TXT])),
        rule(
            AllowedNames::Exact(name("a")),
            Some(vec![Rtype::A, Rtype::ANY]),
        ),
        rule(AllowedNames::Below(name("b")), None),
    ];
    zone.expect(
        "@ 0 ANY TXT; a 0 ANY A; a 0 ANY ANY; x.y.b 0 ANY ANY",
        Rcode::NOERROR,
    );
    for update in [
        "@ 0 ANY ANY",
        "x 0 ANY TXT",
        "a 0 ANY MX",
        "x.a 0 ANY A",
        "b 0 ANY A",
    ] {
        zone.expect(update, Rcode::REFUSED);
    }
    let hint = zone.send(message("x 0 ANY DHCID")).unwrap_err().hint;
    assert!(hint.unwrap().ends_with("allow k x.lan.test DHCID"));
    zone.rules.clear();
    zone.expect("web 0 ANY A =>", Rcode::REFUSED);
}

#[test]
fn a_full_zone_refuses_additions_and_accepts_deletions() {
    let by_count = |limits: &mut ZoneLimits, count| limits.max_records = count;
    let by_size = |limits: &mut ZoneLimits, count| limits.max_bytes = count * 26;
    for set_limit in [by_count, by_size] {
        let mut zone = TestZone::new();
        set_limit(&mut zone.limits, 3);
        zone.expect(
            "a 1 IN A 1.1.1.1; b 1 IN A 1.1.1.1; c 1 IN A 1.1.1.1",
            Rcode::NOERROR,
        );
        zone.expect("d 1 IN A 1.1.1.1", Rcode::REFUSED);
        set_limit(&mut zone.limits, 1);
        zone.change("a 0 ANY A; a 1 IN A 2.2.2.2", "a", "1 A 2.2.2.2");
        zone.change("b 0 ANY A", "b", "");
    }
}

#[test]
fn an_update_has_at_most_5000_records_unless_it_only_deletes() {
    let mut zone = TestZone::new();
    zone.expect(&"a 1 IN A 1.1.1.1;".repeat(5_001), Rcode::REFUSED);
    zone.change(&"a 1 IN A 1.1.1.1;".repeat(5_000), "a", "1 A 1.1.1.1");
    zone.change(&"a 0 ANY A;".repeat(5_001), "a", "");
}

#[test]
fn an_rrset_must_fit_into_a_response() {
    let values = |count| {
        (0..count)
            .map(|n| format!("a 1 IN TXT {n:0>245};"))
            .collect::<String>()
    };
    TestZone::new().expect(&values(192), Rcode::NOERROR);
    TestZone::new().expect(&values(193), Rcode::REFUSED);
}

#[test]
fn the_updates_of_a_batch_see_each_other_and_respect_the_limits_of_the_store() {
    let mut zone = TestZone::seeded();
    zone.store.is_shared = true;
    zone.store.max_names = 2;
    let claim = |owner| format!("{owner} 0 NONE ANY => {owner} 1 IN TXT x");
    let large = "x 1 IN TXT x; y 1 IN TXT x; z 1 IN TXT x".to_owned();
    let updates = [claim("a"), claim("a"), large, claim("b"), claim("c")];
    let results = zone.run(&updates.map(|it| ChangeRequest::Update(message(&it))));
    let codes: Vec<_> = results
        .iter()
        .map(|it| it.as_ref().err().map(Refusal::rcode))
        .collect();
    assert_eq!(
        codes,
        [None, Some(Rcode::YXDOMAIN), Some(Rcode::REFUSED), None]
    );
    assert!(zone.records.serial > Some(1_700_000_000));
}

#[test]
fn an_edit_may_replace_the_only_name_server_but_not_remove_it() {
    let mut zone = TestZone::seeded();
    let name_servers = |zone: &TestZone| -> Vec<Vec<u8>> {
        zone.records
            .tree()
            .rrsets(&apex())
            .iter()
            .filter(|set| set.rtype() == Rtype::NS)
            .flat_map(|set| set.borrowed().rdata())
            .map(<[u8]>::to_vec)
            .collect()
    };
    let old = name_servers(&zone);
    for (is_replaced, result) in [(false, Err(RefusalKind::Conflict)), (true, Ok(()))] {
        let modify = |new| EditAction::Modify {
            ttl: None,
            add: if is_replaced { new } else { Vec::new() },
            remove: old.clone(),
        };
        assert_eq!(
            zone.edit("@ 0 IN NS new.", modify, VersionCondition::None),
            result
        );
    }
    assert_eq!(name_servers(&zone), [b"\x03new\0"]);
}

#[test]
fn an_edit_checks_its_condition_and_fails_where_an_update_is_ignored() {
    use VersionCondition::{Absent, None as Always, OneOf};
    let set = |values| EditAction::Set { ttl: 9, values };
    let add = |add| EditAction::Modify {
        ttl: None,
        add,
        remove: Vec::new(),
    };
    let mut zone = TestZone::new();
    assert_eq!(zone.edit("a 0 IN A 1.1.1.1", set, Absent), Ok(()));
    let version = OneOf(vec![zone.records.rrsets(&name("a"))[0].version()]);
    assert_eq!(zone.edit("a 0 IN A 2.2.2.2", add, version.clone()), Ok(()));
    assert_eq!(
        text(&zone.records.rrsets(&name("a"))),
        "9 A 1.1.1.1; 9 A 2.2.2.2"
    );
    for (line, condition, kind) in [
        ("a 0 IN A 3.3.3.3", version, RefusalKind::StaleVersion),
        ("a 0 IN A 3.3.3.3", Absent, RefusalKind::StaleVersion),
        ("a 0 IN CNAME b.", Always, RefusalKind::Conflict),
        ("web 0 IN A 3.3.3.3", Always, RefusalKind::OtherSource),
        ("a 0 IN A", Always, RefusalKind::Malformed),
        ("other. 0 IN A 3.3.3.3", Always, RefusalKind::OutsideZone),
    ] {
        assert_eq!(zone.edit(line, set, condition), Err(kind), "{line}");
    }
    for result in [Ok(()), Err(RefusalKind::NotFound)] {
        assert_eq!(
            zone.edit("a 0 IN A", |_| EditAction::Delete, Always),
            result
        );
    }
}

#[test]
fn only_a_serial_ahead_of_the_clock_raises_the_base_of_a_transferred_zone() {
    let mut zone = TestZone::seeded();
    let elapsed = seconds_since_2026(portolan_runtime::clock::wrapping_seconds());
    for update in ["a 1 IN TXT x", "@ 60 IN SOA ns admin 100 1 2 3 4"] {
        zone.expect(update, Rcode::NOERROR);
        assert_eq!(zone.records.serial_base, Some(7));
    }
    let serial = elapsed + 1_000_000;
    zone.expect(
        &format!("@ 60 IN SOA ns admin {serial} 1 2 3 4"),
        Rcode::NOERROR,
    );
    assert!(zone.records.serial_base > Some(999_000));
}
