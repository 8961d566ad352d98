//! Tests of parsing master files in various styles and encodings, and of the errors and warnings.

use portolan_proto::Section;
use proptest::prelude::*;

use super::*;
use crate::{LoadedZone, Zone};

/// Reads a zone that may include other files.
fn read_with(octets: &[u8], files: &[(&str, &str)]) -> Result<LoadedZone, ParseError> {
    let source = |name: &str, octets: &[u8]| InputFile {
        name: name.into(),
        octets: octets.to_vec(),
    };
    let mut include = |_: &str, path: &str| {
        let (name, text) = files
            .iter()
            .find(|(name, _)| *name == path)
            .ok_or("there is no such file")?;
        Ok(source(name, text.as_bytes()))
    };
    let apex = Name::from_wire(b"\x07example\x03org\0");
    Zone::read(
        &apex.unwrap_or_else(|_| Name::root()),
        source("db", octets),
        &mut include,
    )
}

/// Reads a zone of one file.
fn read(text: &str) -> Result<LoadedZone, ParseError> {
    read_with(text.as_bytes(), &[])
}

/// Formats each RRset of the zone as a line of text.
fn rrset_lines(loaded: &LoadedZone) -> Vec<String> {
    let sets = loaded.zone.rrsets();
    let shown = sets.map(|(owner, set)| {
        let rdata: Vec<String> = set
            .rdata()
            .map(|rdata| rdata.escape_ascii().to_string())
            .collect();
        format!("{owner} {} {} {}", set.ttl(), set.rtype(), rdata.join(" "))
    });
    shown.collect()
}

/// A small valid zone.
const ZONE: &str = "@ 300 IN SOA ns a 1 2 3 4 5\n@ NS ns\nns A 192.0.2.1\nwww TXT \"a b\"\n";

#[test]
fn a_forgotten_final_dot_is_a_warning() {
    for (line, count) in [
        ("nas.example.org A 192.0.2.1", 1),
        ("example.org TXT text", 1),
        ("a CNAME ns.example.org", 1),
        ("@ MX 10 ns.example.org", 1),
        ("a.example.org.example.org. CNAME ns.example.org.", 0),
        ("myexample.org TXT example.org", 0),
    ] {
        let warnings = read(&format!("{ZONE}{line}\n")).unwrap().warnings;
        let is_expected = |it: &&ZoneWarning| {
            it.to_string()
                .starts_with("db:5: this name expands to one that ends in")
        };
        assert_eq!(warnings.iter().filter(is_expected).count(), count, "{line}");
    }
}

#[test]
fn encoding_and_line_endings_do_not_affect_parsing() {
    let expected = rrset_lines(&read(ZONE).unwrap());
    assert_eq!(expected.len(), 4);
    let utf16 =
        |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
    for (saved, octets) in [
        ("with a mark", format!("\u{feff}{ZONE}").into_bytes()),
        ("on Windows", ZONE.replace('\n', "\r\n").into_bytes()),
        (
            "on DOS",
            format!("{}\u{1a}", ZONE.replace('\n', "\r\n")).into_bytes(),
        ),
        ("on an old Mac", ZONE.replace('\n', "\r").into_bytes()),
        ("as UTF-16", utf16(&format!("\u{feff}{ZONE}"))),
        ("with tabs", ZONE.replace(" A ", "\t\tA\t").into_bytes()),
        (
            "with no-break spaces",
            ZONE.replace(" A ", "\u{a0}A\u{a0}").into_bytes(),
        ),
        (
            "with round quotes",
            ZONE.replace("\"a b\"", "\u{201c}a b\u{201d}").into_bytes(),
        ),
        ("without a last line end", ZONE.trim_end().into()),
        (
            "indented by a comment",
            format!("; a zone\n\n  ; of mine\n{ZONE}").into_bytes(),
        ),
    ] {
        assert_eq!(
            rrset_lines(&read_with(&octets, &[]).unwrap()),
            expected,
            "{saved}"
        );
    }
}

#[test]
fn a_missing_ttl_is_inherited() {
    let ttl = |text: &str| {
        let loaded = read(text).unwrap();
        let www = "www.example.org".parse().unwrap();
        let set = loaded.zone.rrset(&www, Rtype::A).unwrap().ttl();
        (
            loaded
                .zone
                .rrset(loaded.zone.apex(), Rtype::SOA)
                .unwrap()
                .ttl(),
            set,
        )
    };
    for (text, expected) in [
        ("$TTL 1h\n@ SOA a b 1 2 3 4 5\nwww 7 A 192.0.2.1", (3600, 7)),
        (
            "$TTL 1h\n@ SOA a b 1 2 3 4 5\nwww A 192.0.2.1",
            (3600, 3600),
        ),
        ("@ 9 SOA a b 1 2 3 4 5\nwww A 192.0.2.1", (9, 9)),
        ("@ SOA a b 1 2 3 4 5\nwww A 192.0.2.1", (5, 5)),
        ("www A 192.0.2.1\n@ SOA a b 1 2 3 4 5", (5, 5)),
        ("@ SOA a b 1 2 3 4 5\nwww 4294967295 A 192.0.2.1", (5, 0)),
    ] {
        assert_eq!(ttl(text), expected, "{text}");
    }
}

#[test]
fn errors_report_their_position_and_a_remedy() {
    for (line, position, part) in [
        (
            "www A 192.0.2.256",
            (5, 7),
            "expected an IPv4 address, found '192.0.2.256'",
        ),
        ("www AAAA 192.0.2.1", (5, 10), "expected an IPv6 address"),
        (
            "www A 192.0.2.1 192.0.2.2",
            (5, 17),
            "after the end of the record",
        ),
        (
            "www MX mail",
            (5, 8),
            "expected a number up to 65535, found 'mail'",
        ),
        (
            "www MX 10",
            (5, 8),
            "expected a domain name, but the record ends",
        ),
        (
            "www CNAMEE a",
            (5, 5),
            "expected a record type such as A or CNAME, found 'CNAMEE'",
        ),
        ("www", (5, 1), "expected a record type"),
        ("www CH TXT a", (5, 5), "only class IN"),
        ("www CNAME a..b", (5, 11), "empty label"),
        ("bücher..de A 192.0.2.1", (5, 1), "internationalized"),
        ("www TXT \"a", (5, 9), "not closed"),
        ("ü TXT a (", (5, 9), "not closed"),
        ("www TXT \\300", (5, 9), "backslash"),
        (
            "www HTTPS 1 . port=x",
            (5, 15),
            "service parameter 'port=x'",
        ),
        (
            "www HTTPS 1 . color=red",
            (5, 15),
            "expected a service parameter",
        ),
        ("www HTTPS 1 . port=1 port=2", (5, 22), "twice"),
        ("www A \\# 3 c00002", (5, 12), "invalid RDATA for type A"),
        (
            "www A \\# 4 c00002",
            (5, 12),
            "declared as 4 bytes, but has 3",
        ),
        ("www ANY a", (5, 5), "not allowed in a zone"),
        ("www NULL 25", (5, 5), "NULL records have no text form"),
        ("www WKS 192.0.2.1 6 mail", (5, 21), "a port number"),
        ("$TLL 1h", (5, 1), "unknown directive '$TLL'"),
        ("$TTL soon", (5, 6), "expected a TTL such as 300 or 1h"),
        ("$ORIGIN", (5, 1), "expected a value, but the record ends"),
        ("$INCLUDE nothing", (5, 10), "there is no such file"),
        (
            "$GENERATE 3-1 a$ A 192.0.2.$",
            (5, 11),
            "expected a range such as 1-20",
        ),
        (
            "$GENERATE 1-3 a${ A 192.0.2.$",
            (5, 15),
            "OFFSET,WIDTH,BASE",
        ),
        (
            "$GENERATE 5-7 a$ A 192.0.2.25$",
            (5, 1),
            "found '192.0.2.256'",
        ),
        (
            "$GENERATE 1-4000000000 a.com. A 192.0.2.1",
            (5, 1),
            "limited to 1000000 records",
        ),
    ] {
        // RFC 1035 §5.2: one error invalidates the whole file.
        let error = read(&format!("{ZONE}{line}\nlast A 192.0.2.9\n")).map(|_| ());
        let message = error.expect_err(line).to_string();
        assert!(message.contains(part), "{line}: {message}");
        let (row, column) = position;
        assert!(
            message.starts_with(&format!("db:{row}:{column}: ")),
            "{line}: {message}"
        );
    }
}

#[test]
fn a_zone_needs_a_soa() {
    let error = read("www 60 A 192.0.2.1").map(|_| ()).unwrap_err();
    let message = error.to_string();
    assert!(
        message.starts_with("db: the zone example.org. has no SOA record: write "),
        "{message}"
    );
}

#[test]
fn the_soa_of_another_zone_is_named_with_its_line() {
    for owner in ["example.com.", "sub.example.org."] {
        let error = read(&format!("$TTL 60\n{owner} SOA a b 1 2 3 4 5")).unwrap_err();
        let message = error.to_string();
        assert!(
            message.starts_with("db:2:1: ") && message.contains(owner),
            "{message}"
        );
    }
}

#[test]
fn the_exports_of_cloudflare_load_with_a_warning() {
    let servers = "example.org.\t86400\tIN\tNS\tREPLACE&ME$WITH^YOUR@NAMESERVER.\n";
    let load = |soa: &str| read(&format!(";; SOA Record\n{soa} 1 2 3 4 5\n{servers}")).unwrap();
    let expected = rrset_lines(&load("@ 3600 SOA a.ns.example.net. root.example.org."));
    for (soa, line) in [
        (
            "example.org\t3600\tIN\tSOA\ta.ns.example.net. root.example.org.",
            2,
        ),
        (
            "Example.ORG\t3600\tIN\tSOA\ta.ns.example.net root.example.org",
            2,
        ),
        (
            "$ORIGIN .\n@\t3600\tIN\tSOA\ta.ns.example.net.\troot.example.org.",
            3,
        ),
        ("example.org 3600 SOA a.ns.example.net. root", 2),
    ] {
        let loaded = load(soa);
        assert_eq!(rrset_lines(&loaded), expected, "{soa}");
        let warning = ZoneWarning {
            position: Some(("db".into(), line)),
            kind: ZoneWarningKind::MovedSoa(loaded.zone.apex().clone()),
        };
        assert_eq!(loaded.warnings, [warning], "{soa}");
    }
}

#[test]
fn a_proper_soa_wins_over_one_without_its_final_dot() {
    let loaded = read(&format!("example.org 300 SOA a. b. 9 9 9 9 9\n{ZONE}")).unwrap();
    assert_eq!(rrset_lines(&loaded), rrset_lines(&read(ZONE).unwrap()));
}

#[test]
fn doubled_quotes_are_read_as_single_ones() {
    for (written, meant, warnings) in [
        (
            r#"CAA 0 issue ""ca.example"""#,
            r#"CAA 0 issue "ca.example""#,
            1,
        ),
        (
            r#"TXT ""v=DMARC1; p=none;"" ; x"#,
            r#"TXT "v=DMARC1; p=none;""#,
            1,
        ),
        (r#"TXT "" a """#, r#"TXT "" "a" """#, 0),
        (r#"TXT ""a"b""#, r#"TXT "" "a" "b""#, 0),
        (r#"TXT "";a"""#, r#"TXT """#, 0),
    ] {
        let [loaded, expected] =
            [written, meant].map(|it| read(&format!("{ZONE}x {it}\n")).unwrap());
        assert_eq!(rrset_lines(&loaded), rrset_lines(&expected), "{written}");
        assert_eq!(loaded.warnings.len(), warnings, "{written}");
    }
}

#[test]
fn a_digest_of_the_wrong_length_is_reported_with_its_line_and_left_out_if_bind_rejects_it() {
    let without = rrset_lines(&read(ZONE).unwrap());
    for (start, length) in [
        ("DS 1 13 1", 20),
        ("DS 1 13 2", 32),
        ("CDS 1 13 4", 48),
        ("DLV 1 13 2", 32),
        ("TA 1 13 2", 32),
        ("SSHFP 4 1", 20),
        ("SSHFP 4 2", 32),
        ("TLSA 3 1 1", 32),
        ("SMIMEA 3 1 2", 64),
        ("ZONEMD 1 1 1", 48),
        ("ZONEMD 1 1 2", 64),
    ] {
        let load = |length| read(&format!("{ZONE}x {start} {}\n", "ab".repeat(length))).unwrap();
        assert_eq!(load(length).warnings, [], "{start}");
        let (rtype, _) = start.split_once(' ').unwrap();
        for wrong in [length - 1, length + 1] {
            let loaded = load(wrong);
            let expected = format!(
                "db:5: the digest in the {rtype} record of x.example.org. has {wrong} bytes, but \
                 its algorithm requires {length}:"
            );
            assert!(
                loaded.warnings[0].to_string().starts_with(&expected),
                "{start}"
            );
            let is_served = matches!(rtype, "TLSA" | "SMIMEA");
            assert_eq!(rrset_lines(&loaded) != without, is_served, "{start}");
        }
    }
    for (record, warnings) in [
        ("DHCID AAIBY2/A", 1),
        ("NSEC3 1 0 0 ab 04106105 A", 1),
        (r"SSHFP \# 3 0402ab", 1),
        ("CDS 0 0 0 00", 0),
        ("TLSA 3 0 0 ab", 0),
        ("DS 1 13 200 ab", 0),
    ] {
        let loaded = read(&format!("{ZONE}x {record}\n")).unwrap();
        assert_eq!(loaded.warnings.len(), warnings, "{record}");
    }
}

#[test]
fn a_transfer_keeps_a_tlsa_record_whose_digest_has_the_wrong_length() {
    let lines = [
        "example.org. SOA a b 1 2 3 4 5",
        "example.org. TLSA 3 1 1 ab",
    ];
    let records = lines.map(|it| single::read_record(it, Section::Answer, Class::IN).unwrap());
    assert!(is_valid_record(records[1].rtype, &records[1].rdata));
    let loaded = Zone::from_records(&records[0].owner.clone(), records).unwrap();
    assert_eq!(loaded.zone.record_count(), 2);
}

#[test]
fn a_transfer_cannot_bring_a_digest_of_the_wrong_length() {
    let lines = [
        "example.org. SOA a b 1 2 3 4 5",
        "example.org. SSHFP 4 2 ab",
    ];
    let records = lines.map(|it| single::read_record(it, Section::Answer, Class::IN).unwrap());
    assert!(!is_valid_record(Rtype::SSHFP, &records[1].rdata));
    let loaded = Zone::from_records(&records[0].owner.clone(), records).unwrap();
    assert_eq!(loaded.zone.record_count(), 1);
    assert!(matches!(
        loaded.warnings[0].kind,
        ZoneWarningKind::DigestLength(..)
    ));
}

#[test]
fn skipped_and_corrected_records_produce_warnings() {
    for (line, expected) in [
        (
            "www.example.com. A 192.0.2.1",
            "db:5: www.example.com. is outside the zone example.org.",
        ),
        (
            "www CNAME ns",
            "db:4: www.example.org. has a CNAME record, so its TXT record is ignored",
        ),
        (
            "a CNAME b\na CNAME c",
            "db:6: a.example.org. has more than one CNAME record",
        ),
        (
            "ns 60 A 192.0.2.2",
            "db:5: the A records of ns.example.org. have different TTLs",
        ),
        (
            "@ CNAME a",
            "db:5: the apex example.org. has a CNAME record",
        ),
        (
            "a SOA a b 1 2 3 4 5",
            "db:5: a.example.org. has an SOA record",
        ),
        (
            "a 2147483648 A 192.0.2.1",
            "db:5: the TTL exceeds 2147483647",
        ),
    ] {
        let loaded = read(&format!("{ZONE}{line}\n")).unwrap();
        let message: Vec<String> = loaded.warnings.iter().map(ZoneWarning::to_string).collect();
        assert!(
            message.iter().any(|message| message.starts_with(expected)),
            "{line}: {message:?}"
        );
        assert_eq!(message.len(), 1, "{line}: {message:?}");
    }
    let alone = read("@ 60 SOA a b 1 2 3 4 5").unwrap();
    assert!(alone.warnings[0].to_string().contains("no NS record"));
}

#[test]
fn files_include_others() {
    let files = [
        ("more", "a A 192.0.2.2\n$ORIGIN x\n$INCLUDE deep\n"),
        ("deep", "b A 192.0.2.3"),
    ];
    let text = format!("{ZONE}$INCLUDE more\n  A 192.0.2.4\n$INCLUDE more sub\nc A 192.0.2.5\n");
    let loaded = read_with(text.as_bytes(), &files).unwrap();
    let names = ["a", "b.x", "www", "a.sub", "b.x.sub", "c"];
    for name in names.map(|name| format!("{name}.example.org").parse().unwrap()) {
        assert!(loaded.zone.rrset(&name, Rtype::A).is_some(), "{name}");
    }
    let files: Vec<&str> = loaded.files.iter().map(|file| &**file).collect();
    assert_eq!(files, ["db", "more", "deep", "more", "deep"]);
}

#[test]
fn an_error_in_an_included_file_names_that_file() {
    let text = format!("{ZONE}$INCLUDE more\n");
    let error = read_with(text.as_bytes(), &[("more", "\na B c")]);
    assert!(error.unwrap_err().to_string().starts_with("more:2:3: "));
}

#[test]
fn recursive_includes_hit_the_depth_limit() {
    let text = format!("{ZONE}$INCLUDE me\n");
    let error = read_with(text.as_bytes(), &[("me", "$INCLUDE me")]);
    assert!(error.unwrap_err().to_string().contains("7 levels"));
}

#[test]
fn warnings_are_bounded() {
    let mut text = ZONE.to_owned();
    text.push_str(&"a.example.com. A 192.0.2.1\n".repeat(1_000));
    assert_eq!(read(&text).unwrap().warnings.len(), MAX_WARNINGS);
}

#[test]
fn an_oversized_rrset_is_truncated() {
    let texts = (0..1_000).map(|number| format!("big TXT \"{number:0>200}\"\n"));
    let loaded = read(&format!("{ZONE}{}", texts.collect::<String>())).unwrap();
    let big = "big.example.org".parse().unwrap();
    let set = loaded.zone.rrset(&big, Rtype::TXT).unwrap();
    assert!(set.as_wire().len() <= 50_000 && set.len() > 200);
    assert!(
        loaded.warnings[0]
            .to_string()
            .contains("more TXT records than")
    );
}

/// A zone file with every presentation format of records.
const TYPES: &str = include_str!("../../tests/zones/types.db");
/// A zone file that uses every directive.
const SYNTAX: &str = include_str!("../../tests/zones/syntax.db");

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn a_corrupted_file_yields_an_error_or_a_valid_zone(
        file in prop::sample::select(vec![TYPES, SYNTAX]),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0..4), 0..8),
    ) {
        let mut octets = file.as_bytes().to_vec();
        for (index, octet, kind) in damage {
            let at = index.index(octets.len());
            match kind {
                0 => octets[at] = octet,
                1 => octets.insert(at, octet),
                2 => octets.insert(at, b"\"()\\;${}\n @.0"[usize::from(octet % 13)]),
                _ => {
                    octets.remove(at);
                }
            }
        }
        if let Ok(loaded) = read_with(&octets, &[("included.db", "x A 192.0.2.1")]) {
            for (owner, set) in loaded.zone.rrsets() {
                prop_assert!(
                    set.rdata().all(|rdata| fields::matches_layout(set.rtype(), rdata)),
                    "{} {}",
                    owner,
                    set.rtype()
                );
            }
        }
    }

    #[test]
    fn arbitrary_tokens_do_not_panic(
        lines in prop::collection::vec(
            "(@|a|\\$GENERATE|\\$INCLUDE|)( [-0-9a-zA-Z.$\\\\\"(){}#=,/:*]{1,8}){0,6}",
            0..8,
        ),
    ) {
        let _ = read(&format!("{ZONE}{}", lines.join("\n")));
    }
}
