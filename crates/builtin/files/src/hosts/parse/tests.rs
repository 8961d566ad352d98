use std::time::Duration;

use portolan_proto::{NameError, Rdata};

use super::*;

#[test]
fn lines_become_rows() {
    for (text, expected) in [
        ("", ""),
        ("# all comment\n\n   \n", ""),
        (
            "192.0.2.1 a.example.org",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.",
        ),
        (
            "  192.0.2.1\ta.example.org b.example.org # note\r\n",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.; \
             b.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR b.example.org.",
        ),
        (
            "192.0.2.1 a.example.org#b.example.org",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.",
        ),
        (
            "192.0.2.1 A.Example.ORG.",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.",
        ),
        ("192.0.2.1 *.example.org", "*.example.org. A 192.0.2.1"),
        ("192.0.2.1 outside.example.com", ""),
        ("192.0.2.1 badexample.org", ""),
        (
            "::ffff:192.0.2.1 a.example.org",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.",
        ),
        (
            "192.0.2.1 _x.example.org",
            "_x.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR _x.example.org.",
        ),
        (
            "\"192.0.2.1\",a.example.org,\"*.example.org\"",
            "a.example.org. A 192.0.2.1; 1.2.0.192.in-addr.arpa. PTR a.example.org.; \
             *.example.org. A 192.0.2.1",
        ),
        (
            "192.0.2.1 bücher.example.org",
            "xn--bcher-kva.example.org. A 192.0.2.1; \
             1.2.0.192.in-addr.arpa. PTR xn--bcher-kva.example.org.",
        ),
    ] {
        let parsed = parse_file(text.as_bytes(), &options());
        assert_eq!(format_rows(&parsed), expected, "{text:?}");
        assert_eq!(parsed.bad_lines, [], "{text:?}");
    }
}

#[test]
fn the_zone_of_an_ipv6_address_is_removed() {
    let parsed = parse_file(b"fe80::1%eth0 a.example.org", &options());
    assert_eq!(
        parsed.entries.rows().next().unwrap().rdata,
        Rdata::Aaaa("fe80::1".parse().unwrap())
    );
    assert_eq!(parsed.entries.count_rows(), 2);
}

#[test]
fn bad_lines_are_left_out_and_reported() {
    let good = "192.0.2.1 a.example.org";
    for (bad, expected) in [
        (
            &b"192.0.2.300 x.example.org"[..],
            HostsLineError::BadAddress,
        ),
        (b"010.0.0.1 x.example.org", HostsLineError::BadAddress),
        (b"x.example.org 192.0.2.1", HostsLineError::BadAddress),
        (b"192.0.2.9", HostsLineError::NoName),
        (b"192.0.2.9   # x.example.org", HostsLineError::NoName),
        (b"192.0.2.9 x\xff.example.org", HostsLineError::NotUtf8),
        (
            b"192.0.2.9 x..example.org",
            HostsLineError::BadName(HostNameError::Name(NameError::EmptyLabel)),
        ),
        (
            b"192.0.2.9 x.example.org:80",
            HostsLineError::BadName(HostNameError::Character),
        ),
        (
            b"192.0.2.9 http://x.example.org/",
            HostsLineError::BadName(HostNameError::Character),
        ),
        (b"192.0.2.9;x.example.org", HostsLineError::BadAddress),
        (b"192.0.2.9 ; x.example.org", HostsLineError::BadComment),
        (b"192.0.2.9 // x.example.org", HostsLineError::BadComment),
        (b"192.0.2.9 - x.example.org", HostsLineError::BadComment),
    ] {
        let text = [good.as_bytes(), b"\n", bad, b"\n192.0.2.2 b.example.org\n"].concat();
        let parsed = parse_file(&text, &options());
        assert_eq!(parsed.entries.count_rows(), 4, "{}", bad.escape_ascii());
        assert_eq!(parsed.bad_count, 1);
        let [InvalidHostsLine { number, error, .. }] = parsed.bad_lines.as_slice() else {
            panic!("{:?}", parsed.bad_lines);
        };
        assert_eq!((*number, error), (2, &expected));
    }
}

#[test]
fn a_bad_line_is_reported_with_its_word_and_a_remedy() {
    let long = format!("192.0.2.1 {}.example.org", "x".repeat(200));
    let truncated = format!(": '{}...'", "x".repeat(MAX_EXCERPT_CHARS));
    for (line, expected) in [
        (
            &b"192.168.7.12:8080 ha.lan"[..],
            "does not begin with an IP address: '192.168.7.12:8080' \
             (write 192.168.7.12 without a port)",
        ),
        (
            b"192.168.7.20/24 nas.lan",
            "'192.168.7.20/24' (write a line for each address of the range)",
        ),
        (
            b"192.168.7.016 tv.lan",
            "'192.168.7.016' (remove the leading zeros from the address)",
        ),
        (
            b"tv.lan 192.168.7.16",
            "'tv.lan' (write the address first, then its names)",
        ),
        (b"192.168.7.256 tv.lan", "IP address: '192.168.7.256'"),
        (b"192.168.7.1 cam.lan:554", "'cam.lan:554' (write cam.lan)"),
        (b"192.168.7.1 tv.lan;", "'tv.lan;' (write tv.lan)"),
        (
            b"192.168.7.1 http://tv.lan/a",
            "'http://tv.lan/a' (write tv.lan)",
        ),
        (b"192.168.7.1 a\x1b[1m", "in a name: 'a\\u{1b}[1m'"),
        (b"192.168.7.1 caf\xe9 a", "not valid UTF-8: 'caf\u{fffd}'"),
        (b"192.168.7.1", "no name after the address: '192.168.7.1'"),
        (long.as_bytes(), &truncated),
    ] {
        let parsed = parse_file(line, &options());
        let message = parsed.bad_lines.first().expect("a bad line").to_string();
        assert!(
            message.ends_with(expected),
            "{}: {message}",
            line.escape_ascii()
        );
    }
}

#[test]
fn a_loopback_name_is_served_and_reported() {
    let debian = "127.0.0.1 localhost\n127.0.1.1 a.example.org a\n::1 localhost\n";
    let parsed = parse_file(
        debian.as_bytes(),
        &HostsParseOptions::new(&HostsFileConfig::default()),
    );
    assert_eq!(parsed.loopback_line, Some(2));
    assert_eq!(parsed.entries.count_rows(), 8);
    for served_or_meant in ["127.0.0.1 a.example.org", "127.0.1.1 a.example.com"] {
        let parsed = parse_file(served_or_meant.as_bytes(), &options());
        assert_eq!(parsed.loopback_line, None, "{served_or_meant}");
    }
}

#[test]
fn invalid_utf8_is_allowed_in_a_comment() {
    let parsed = parse_file(b"192.0.2.1 a.example.org # caf\xe9", &options());
    assert_eq!(parsed.bad_count, 0);
    assert_eq!(parsed.entries.count_rows(), 2);
}

#[test]
fn the_good_names_of_a_line_survive_a_bad_one() {
    let parsed = parse_file(b"192.0.2.1 a..b x.example.org c..d", &options());
    assert_eq!(parsed.entries.count_rows(), 2);
    assert_eq!(parsed.bad_count, 1);
}

#[test]
fn only_the_first_bad_lines_are_reported_but_all_are_counted() {
    let parsed = parse_file("nonsense\n".repeat(25).as_bytes(), &options());
    assert_eq!(parsed.bad_count, 25);
    assert_eq!(parsed.bad_lines.len(), MAX_REPORTED);
    assert_eq!(parsed.bad_lines.last().unwrap().number, MAX_REPORTED);
}

#[test]
fn names_beyond_the_bound_are_left_out() {
    let names: Vec<String> = (0..=MAX_NAMES_PER_LINE)
        .map(|n| format!("n{n}.example.org"))
        .collect();
    let line = format!("192.0.2.1 {}", names.join(" "));
    let parsed = parse_file(line.as_bytes(), &options());
    assert_eq!(parsed.entries.count_rows(), 2 * MAX_NAMES_PER_LINE);
    let errors: Vec<&HostsLineError> = parsed.bad_lines.iter().map(|line| &line.error).collect();
    assert_eq!(errors, [&HostsLineError::TooManyNames]);
}

#[test]
fn one_address_points_to_a_bounded_number_of_names() {
    let text: String = (0..MAX_NAMES_PER_POINTER + 100)
        .map(|n| format!("0.0.0.0 n{n}.example.org\n"))
        .collect();
    let parsed = parse_file(text.as_bytes(), &options());
    let pointers = parsed
        .entries
        .rows()
        .filter(|row| matches!(row.rdata, Rdata::Ptr(_)))
        .count();
    assert_eq!(pointers, MAX_NAMES_PER_POINTER);
    assert_eq!(
        parsed.entries.count_rows(),
        2 * MAX_NAMES_PER_POINTER + 100,
        "the names themselves are all served"
    );
}

#[test]
fn the_first_distinct_names_of_an_address_get_its_pointers() {
    // The names are not in the order of their lines, and each comes twice.
    let names: Vec<String> = (0..2 * MAX_NAMES_PER_POINTER)
        .rev()
        .map(|n| format!("n{n}.example.org."))
        .collect();
    let text: String = names
        .iter()
        .map(|name| format!("192.0.2.1 {name} {name}\n"))
        .collect();
    let parsed = parse_file(text.as_bytes(), &options());
    let count = parsed.entries.count_rows();
    let rows: Vec<_> = parsed.entries.into_rows().collect();
    let targets: Vec<String> = rows
        .iter()
        .filter_map(|row| match &row.rdata {
            Rdata::Ptr(target) => Some(target.to_string()),
            _ => None,
        })
        .collect();
    assert_eq!(targets, names[..MAX_NAMES_PER_POINTER]);
    assert_eq!([count, rows.len()], [3 * MAX_NAMES_PER_POINTER; 2]);
}

#[test]
fn an_address_points_to_its_names_in_the_order_of_the_lines() {
    let parsed = parse_file(
        b"192.0.2.1 b.example.org\n192.0.2.2 z.example.org\n192.0.2.1 a.example.org",
        &options(),
    );
    let pointers: Vec<String> = parsed
        .entries
        .rows()
        .filter(|row| row.owner.to_string() == "1.2.0.192.in-addr.arpa.")
        .map(|row| format!("{:?}", row.rdata))
        .collect();
    assert_eq!(pointers, ["Ptr(b.example.org.)", "Ptr(a.example.org.)"]);
}

#[test]
fn a_repeated_row_keeps_its_first_position() {
    let parsed = parse_file(
        b"192.0.2.2 a.example.org\n192.0.2.1 a.example.org\n192.0.2.2 a.example.org A.example.org",
        &no_reverse(),
    );
    assert_eq!(
        format_rows(&parsed),
        "a.example.org. A 192.0.2.2; a.example.org. A 192.0.2.1"
    );
}

#[test]
fn without_zones_every_name_is_kept() {
    let options = HostsParseOptions::new(&HostsFileConfig::default());
    let parsed = parse_file(b"192.0.2.1 a b.example.com", &options);
    assert_eq!(parsed.entries.count_rows(), 4);
    assert_eq!(
        parsed.entries.rows().next().unwrap().ttl,
        crate::hosts::directive::DEFAULT_TTL
    );
}

#[test]
fn any_octets_are_read_without_a_panic() {
    let mut state = 1u32;
    let mut text = Vec::new();
    for _ in 0..20_000 {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let octets = b"192.0.2.1 a:%#\n\t\xc3\xbc\xff*\0-_z";
        text.push(octets[(state >> 16) as usize % octets.len()]);
    }
    let parsed = parse_file(&text, &no_reverse());
    assert!(parsed.bad_count > 0);
}

fn parse_file(text: &[u8], options: &HostsParseOptions) -> ParsedHosts {
    super::parse_file(text, options, &mut HostsMemory::default()).unwrap()
}

fn options() -> HostsParseOptions {
    HostsParseOptions::new(&config())
}

fn no_reverse() -> HostsParseOptions {
    HostsParseOptions::new(&HostsFileConfig {
        reverse: false,
        ..config()
    })
}

fn config() -> HostsFileConfig {
    HostsFileConfig {
        zones: vec!["example.org".parse().unwrap()],
        ttl: 60,
        reload: Some(Duration::from_secs(1)),
        ..HostsFileConfig::default()
    }
}

/// Formats the rows as one line of text.
fn format_rows(parsed: &ParsedHosts) -> String {
    let rows: Vec<String> = parsed
        .entries
        .rows()
        .map(|row| match &row.rdata {
            Rdata::A(address) => format!("{} A {address}", row.owner),
            Rdata::Aaaa(address) => format!("{} AAAA {address}", row.owner),
            Rdata::Cname(name) => format!("{} CNAME {name}", row.owner),
            Rdata::Ptr(name) => format!("{} PTR {name}", row.owner),
        })
        .collect();
    rows.join("; ")
}
