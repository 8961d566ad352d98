use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use portolan_proto::{Name, Rtype};

use super::*;
use crate::lines::MAX_LIST_BYTES;
use crate::rule::TypeMatch;
use crate::rule_set::RuleMatch;
use crate::subject::CheckedName;

fn parse(text: impl AsRef<[u8]>) -> Result<ParsedList, ListLoadError> {
    parse_list(text.as_ref())
}

/// Parses the version that follows `previous`, while `free_bytes` of memory are left.
fn parse_within(
    text: &str,
    previous: &RuleSet,
    mut free_bytes: usize,
) -> Result<ParsedList, ListLoadError> {
    let allowance = ListAllowance {
        previous: Arc::new(previous.clone()),
        ..ListAllowance::default()
    };
    let mut spend = |bytes| {
        free_bytes = free_bytes.checked_sub(bytes).ok_or(NotEnoughMemory {
            free_mib: 0,
            limit_mib: 128,
        })?;
        Ok(())
    };
    let meter = LoadMeter::new(allowance, &mut spend);
    super::parse(text.as_bytes(), meter, ListAuthor::Publisher)
}

/// Returns the rules that match a name or an address.
fn matches(list: &ParsedList, subject: &str) -> Vec<RuleId> {
    let mut found = Vec::new();
    let mut visit = |rule: RuleMatch| {
        found.extend((rule.types != TypeMatch::Excluded).then_some(rule.id));
    };
    if let Ok(address) = subject.parse() {
        list.rules.find_address(address, &mut visit);
    } else {
        let name: Name = subject.parse().unwrap();
        let name = CheckedName::new(name.as_wire(), Rtype::A);
        list.rules.find_name(&name, false, &mut visit);
    }
    found
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn each_form_matches_its_names() {
    for (line, matching, others) in [
        ("A.test.", "a.test", "b.a.test"),
        ("a.test # note", "a.test", "note"),
        ("::1\ta.test b.test#note", "a.test b.test", "c.a.test"),
        (
            "||a.test^|",
            "a.test 1.2.3.4.5.6.7.8.9.a.test",
            "ba.test test",
        ),
        ("||test^$all", "test a.test", "test.example"),
        ("|a.test^", "a.test", "b.a.test"),
        ("://a.test^", "a.test", "b.a.test"),
        ("||a.test", "a.test b.a.testing a.test.example", "ba.test"),
        ("a.test^", "a.test ba.test", "a.testing"),
        (".a.test^", "b.a.test", "a.test"),
        ("|ads.", "ads.test", "a.ads.test"),
        ("-ad-", "my-ad-server.test", "ad-server.test"),
        ("||ad*.a.test^", "ad.a.test b.ad1.c.a.test", "bad.a.test"),
        ("a*.*st", "ab.test", "b.test"),
        (r"/^AD\d+\.test$/", "ad1.test", "ad.test b.ad1.test"),
        (r"/test$/$denyallow=a.test", "b.test", "a.test b.a.test"),
        ("*$denyallow=test|example", "a.invalid", "a.test example"),
        ("||a.test^$dnstype=a|AAAA", "a.test b.a.test", "b.test"),
        ("||a.test^$dnstype=~A", "", "a.test"),
        ("||a.test^*", "a.test b.a.test", "a.testing"),
        ("||a.test/*", "a.test b.a.test", "a.testing"),
        ("http://a.test^", "a.test", "b.a.test"),
        ("||a.test^$dnsrewrite=NXDOMAIN", "a.test", "b.test"),
        (
            "||a.test^$dnsrewrite=ad-block.dns.adguard.com",
            "a.test b.a.test",
            "b.test",
        ),
        (
            "||a.test^$dnsrewrite=NOERROR;CNAME;ad-block.dns.adguard.com.",
            "a.test",
            "b.test",
        ),
        ("||a.test^$dnsrewrite=NOERROR;A;0.0.0.0", "a.test", "b.test"),
        ("||a.test^$dnsrewrite=NOERROR;;", "a.test", "b.test"),
        ("0.0.0.1 a.test", "a.test", "b.a.test"),
        ("192.168.1.10 a.test", "a.test", "b.a.test"),
        ("127.0.0.2 a.test", "a.test", "b.a.test"),
        (r"/^[\w-.]+\Q.a.test\E$/", "b-c.d.a.test", "b.axtest"),
        (r"/(\.|^)a\.test$/", "a.test b.a.test", "ba.test"),
        (r"/^10\./", "10.test", "110.test"),
        ("192.0.2.1", "192.0.2.1", "192.0.2.2 ::c000:201"),
        ("||192.0.2.1^", "192.0.2.1", "192.0.2.10"),
        ("192.0.2.9/24", "192.0.2.0 192.0.2.255", "192.0.3.0"),
        ("||192.0.2.*", "192.0.2.0 192.0.2.255", "192.0.20.1"),
        ("|192.0.2.", "192.0.2.7", "192.0.3.7"),
        ("||172.16.*^", "172.16.9.9", "172.17.0.1"),
        ("10.*.*.*", "10.9.9.9", "110.0.0.1"),
        ("||10.*", "10.test", "10.0.0.1"),
        ("||[2001:db8::1]^", "2001:db8::1", "2001:db8::2"),
        ("2001:db8::/32", "2001:db8:1::", "2001:db9::"),
    ] {
        let list = parse(format!("{line}\nother.example")).unwrap();
        for subject in matching.split_whitespace() {
            assert!(!matches(&list, subject).is_empty(), "{line} {subject}");
        }
        for subject in others.split_whitespace() {
            assert!(matches(&list, subject).is_empty(), "{line} {subject}");
        }
    }
}

#[test]
fn a_private_address_in_a_local_file_belongs_to_a_host() {
    let text = "0.0.0.1 a.test\n192.168.1.20 nas.test\n";
    let list = parse_own_list(text.as_bytes()).unwrap();
    let skipped: Vec<_> = list
        .examples
        .iter()
        .map(|skipped| (skipped.line.number, skipped.reason))
        .collect();
    assert_eq!(skipped, [(2, SkipReason::RealAddress)]);
}

#[test]
fn each_unusable_line_is_skipped_for_its_reason() {
    let long = format!("a.test{}", " ".repeat(MAX_LINE_BYTES));
    for (line, reason) in [
        (&*long, SkipReason::TooLong),
        ("a\u{1}.test", SkipReason::NotText),
        ("Forbidden", SkipReason::Invalid),
        ("Not found.", SkipReason::Invalid),
        ("a..test", SkipReason::Invalid),
        ("0.0.0.0 com", SkipReason::Invalid),
        ("a.test#@#.banner", SkipReason::ForBrowsers),
        ("||a.test/ads^", SkipReason::ForBrowsers),
        ("https://a.test/", SkipReason::ForBrowsers),
        ("||a.test^$dnsrewrite=192.0.2.1", SkipReason::Modifier),
        (
            "||a.test^$dnsrewrite=forcesafesearch.google.com",
            SkipReason::Modifier,
        ),
        ("@@||a.test^$dnsrewrite=0.0.0.0", SkipReason::Modifier),
        ("||a.test^$important,client=tv", SkipReason::Modifier),
        ("||a.test^$dnstype=AAA", SkipReason::Modifier),
        ("||a.test^$", SkipReason::Modifier),
        ("*", SkipReason::TooBroad),
        ("||*^", SkipReason::TooBroad),
        ("@@", SkipReason::TooBroad),
        ("0.0.0.0/0", SkipReason::TooBroad),
        ("192.0.2.1 a.test", SkipReason::RealAddress),
        ("/(a/", SkipReason::Regex),
        ("/.*/", SkipReason::TooBroad),
        (r"/^10\.(?:\d{1,3}\.){2}[0-9]+$/", SkipReason::AddressRegex),
        ("/^f[cd][0-9a-f]{2}:/", SkipReason::AddressRegex),
        ("/^a$;querytype=AAAA/", SkipReason::PiHoleOption),
        ("/((a{100}){100}){100}/", SkipReason::Regex),
    ] {
        let list = parse(format!("b.test\n{line}\nc.test")).unwrap();
        let skipped: Vec<_> = list
            .examples
            .iter()
            .map(|skipped| (skipped.line.number, skipped.reason))
            .collect();
        assert_eq!(skipped, [(2, reason)], "{line}");
        assert_eq!(list.rules.len(), 2, "{line}");
    }
}

#[test]
fn a_local_file_may_block_everything() {
    for line in ["||*.*", "||*^", "||*", "*", "/.*/"] {
        let list = parse_own_list(line.as_bytes()).unwrap();
        assert_eq!(matches(&list, "a.test").len(), 1, "{line}");
    }
}

#[test]
fn comments_and_the_usual_hosts_lines_are_neither_rules_nor_errors() {
    let text = b"[Adblock Plus 2.0]\n! a\n # caf\xe9\n\n127.0.0.1 localhost local\nlocalhost\n\
                 255.255.255.255 broadcasthost\nfe80::1%lo0 localhost\nff02::1 ip6-allnodes\n\
                 0.0.0.0 0.0.0.0\n";
    let list = parse(text).unwrap();
    assert_eq!((list.rules.len(), list.skipped_lines), (0, 0));
}

#[test]
fn every_encoding_gives_the_same_rules_and_line_numbers() {
    // The comment puts a surrogate pair across the end of the first buffer.
    let comments = format!("{}\n", "#".repeat(999)).repeat(32) + &"#".repeat(767);
    let text = format!("{comments}🐳\n\nпример.test\n||a.test^");
    let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    };
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    for bytes in [
        text.clone().into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        marked.clone().into_bytes(),
        utf16(&marked, u16::to_le_bytes),
        gzip(&utf16(&marked, u16::to_be_bytes)),
        gzip(text.as_bytes()),
        gzip(&gzip(text.as_bytes())),
    ] {
        let list = parse(&bytes).unwrap();
        assert_eq!((list.rules.len(), list.skipped_lines), (2, 0));
        let id = matches(&list, "xn--e1afmkfd.test")[0];
        let line = find_line(&mut &*bytes, id).unwrap().unwrap();
        assert_eq!((line.number, &*line.text), (35, "пример.test"));
    }
}

#[test]
fn a_list_that_was_joined_from_files_with_byte_order_marks_loses_no_rule() {
    let list = parse("\u{feff}a.test\n\u{feff}0.0.0.0 b.test\n\u{feff}# title\n").unwrap();
    assert_eq!((list.rules.len(), list.skipped_lines), (2, 0));
}

#[test]
fn other_content_is_refused_with_its_name() {
    let whole = gzip(b"a.test\nb.test\n");
    for (bytes, expected) in [
        (&b"\xef\xbb\xbf\n <!DOCTYPE html>\na.test"[..], "HTML"),
        (b"address=/a.test/#\nlocal=/b.test/", "dnsmasq"),
        (b"server:\nlocal-zone: \"a.test\" always_null", "unbound"),
        (
            b"$TTL 60\n@ SOA a. b. (1 1 1 1 1)\n NS a.\na.test CNAME .",
            "RPZ",
        ),
        (b"Too many requests", "no rules"),
        (b"a\0.\0b\0\n\0", "UTF-16 without a byte order mark"),
        (&whole[..whole.len() - 4], "end of file"),
    ] {
        let error = parse(bytes).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn only_ten_skipped_lines_are_kept() {
    let list = parse("a.test\n".to_owned() + &"?\n".repeat(11)).unwrap();
    assert_eq!((list.skipped_lines, list.examples.len()), (11, 10));
}

#[test]
fn a_list_beyond_a_limit_is_refused() {
    let lines = |count, line: fn(usize) -> String| (0..count).map(line).collect::<String>();
    let patterns = |count| parse(lines(count, |it| format!("||ad{it}*.test^\n")));
    assert!(!matches(&patterns(MAX_PATTERNS).unwrap(), "ad4999x.test").is_empty());
    let error = patterns(MAX_PATTERNS + 1).unwrap_err();
    assert!(matches!(error, ListLoadError::TooManyPatterns), "{error}");

    let error = parse(lines(200, |it| format!("/{it}[a-z]{{500}}/\n"))).unwrap_err();
    assert!(matches!(error, ListLoadError::ComplexRegexes), "{error}");

    let names = lines(1_000, |it| format!("{it}.test\n"));
    let within = |bytes| parse_within(&names, &RuleSet::default(), bytes);
    assert_eq!(within(10_000).unwrap().rules.len(), 1_000);
    assert!(matches!(within(9_999), Err(ListLoadError::OutOfMemory(_))));
}

#[test]
fn a_new_version_needs_memory_mostly_for_its_new_names() {
    let names = |first: usize| {
        let lines: Vec<_> = (first..first + 1_000)
            .map(|number| format!("{number}.test"))
            .collect();
        lines.join("\n")
    };
    let first = parse(names(0)).unwrap();
    let second = parse_within(&names(100), &first.rules, 2_000).unwrap();
    assert_eq!(second.rules.len(), 1_000);
    for (name, counts) in [
        ("99.test", [1, 0]),
        ("100.test", [1, 1]),
        ("1099.test", [0, 1]),
    ] {
        let found = [&first, &second].map(|list| matches(list, name).len());
        assert_eq!(found, counts, "{name}");
    }
    let error = parse_within(&names(101), &first.rules, 2_000).unwrap_err();
    assert!(matches!(error, ListLoadError::OutOfMemory(_)), "{error}");
}

#[test]
fn a_list_with_too_many_invalid_regular_expressions_is_refused() {
    let list = |count: usize| parse("a.test\n".to_owned() + &"/(a/\n".repeat(count));
    assert_eq!(list(MAX_PATTERNS).unwrap().skipped_lines, MAX_PATTERNS);
    let error = list(MAX_PATTERNS + 1).unwrap_err();
    assert!(matches!(error, ListLoadError::TooManyPatterns), "{error}");
}

#[test]
fn long_patterns_count_against_the_memory_limit() {
    let many_parts = format!("||{}^\n", "a*".repeat(2_000));
    let many_domains = format!("||test^$denyallow={}a\n", "a|".repeat(2_000));
    for line in [many_parts, many_domains] {
        assert_eq!(parse(&line).unwrap().rules.len(), 1);
        let error = parse_within(&line.repeat(100), &RuleSet::default(), 1 << 20).unwrap_err();
        assert!(matches!(error, ListLoadError::OutOfMemory(_)), "{error}");
    }
}

#[test]
fn the_size_limit_applies_after_decompression() {
    let piece = gzip(&vec![b'#'; 1 << 20]);
    let pieces = usize::try_from(MAX_LIST_BYTES >> 20).unwrap();
    let error = parse([piece.repeat(pieces), gzip(b"#")].concat()).unwrap_err();
    assert!(matches!(error, ListLoadError::TooLarge), "{error}");
}

#[test]
fn rules_for_a_whole_common_suffix_are_recognized_in_every_spelling() {
    for (line, suffix) in [
        ("||com^", Some("com")),
        ("0.0.0.0 co.uk", Some("co.uk")),
        ("||*.org^", Some("org")),
        (r"/\.de$/", Some("de")),
        ("||zip^", None),
        ("@@||com^", Some("com")),
        ("||com^$dnstype=AAAA", None),
        (r"/^[a-z]{12}\.com$/", None),
    ] {
        let list = parse(line).unwrap();
        assert_eq!(list.suffix_rule.map(|(_, suffix)| suffix), suffix, "{line}");
    }
}

fn parse_own_list(mut source: impl Read) -> Result<ParsedList, ListLoadError> {
    ListFormat::Rules.parse(&mut source, ListAllowance::default(), ListAuthor::User)
}
