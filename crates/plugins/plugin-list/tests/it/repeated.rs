//! Tests of particular directives and properties that are written twice. `repeated_everywhere`
//! covers the general rule.

use crate::convert::round_trip;
use crate::support::{assert_warned, in_root, load, load_options, stanza};

#[test]
fn the_warning_names_both_lines_and_the_value_that_is_used() {
    let text = ". {\nhosts /dev/null {\nttl 10\nttl 20 reload 1s\nttl 20\n}\n}\n";
    let loaded = load(text).expect("it loads");
    let lines: Vec<_> = loaded.ignored.iter().map(|it| it.position.line).collect();
    assert_eq!(lines, [3]);
    assert_warned(
        text,
        &[
            "Corefile:3:1 - Warning: 'ttl' is replaced by 'ttl 20' at Corefile:5:1: only one value \
           is used, so remove the other",
        ],
    );
}

#[test]
fn the_warning_shows_no_password() {
    let text = in_root("etcd { credentials me first ; credentials me second }");
    let warnings = format!("{:?}", load(&text).expect("it loads").warnings);
    assert!(warnings.contains("'credentials' is replaced"), "{warnings}");
    assert!(!warnings.contains("second"), "{warnings}");
}

#[test]
fn lists_of_several_lines_are_combined() {
    for (directive, lines, together) in [
        (
            "hosts /dev/null",
            "fallthrough a ; fallthrough b",
            "fallthrough a b",
        ),
        (
            "hosts /dev/null",
            "fallthrough ; fallthrough b",
            "fallthrough",
        ),
        (
            "hosts /dev/null",
            "fallthrough a ; fallthrough",
            "fallthrough",
        ),
        ("tsig", "require AXFR ; require IXFR", "require AXFR IXFR"),
        ("tsig", "require all ; require IXFR", "require all"),
        ("tsig", "require AXFR ; require all", "require all"),
    ] {
        let text = format!("{directive} {{ {lines} }}");
        assert_eq!(
            stanza(&text),
            stanza(&format!("{directive} {{ {together} }}"))
        );
        assert!(round_trip("Corefile", &in_root(&text)).is_some());
    }
}

#[test]
fn a_value_that_gives_way_to_another_causes_a_warning() {
    for text in [
        "tsig { require AXFR ; require none }",
        "tsig { require_opcode none ; require_opcode NOTIFY }",
        "header { response set aa ra } ; header { response clear aa }",
        "dns64 2001:db8:1::/96 { prefix 2001:db8:2::/96 }",
        "tls a.crt a.key one.pem { client_ca other.pem }",
        "file a.db example.org ; file b.db example.org example.net",
        "log ; log example.org \"{remote}\"",
        "template ANY ANY { rcode NXDOMAIN } ; template IN A example.org { rcode REFUSED }",
        "template IN A { match ^a } ; template IN A { match ^b }",
        "rewrite name a b ; rewrite name a c",
        "rewrite cname a b ; rewrite cname c d",
        "rewrite edns0 nsid set ; rewrite edns0 subnet set 24 56",
        "k8s_gateway example.org ; k8s_gateway example.org { apex dns.other }",
        "blocklist https://a.example/list ; blocklist https://a.example/list { store copies }",
    ] {
        let loaded = load(&in_root(text)).expect(text);
        let mut warnings = loaded.warnings.iter();
        assert!(warnings.any(|it| it.message.contains(" is used")), "{text}");
    }
}

#[test]
fn occurrences_that_all_apply_cause_no_warning() {
    for text in [
        "header { response set aa } ; header { query clear aa ; response set aa }",
        "dns64 2001:db8:1::/96 { prefix 2001:db8:1::/96 }",
        "file a.db example.org ; file b.db sub.example.org",
        "log example.org \"{remote}\" ; log",
        "template IN A { match ^a ; fallthrough } ; template IN A { match ^b }",
        "template IN A { rcode NXDOMAIN } ; template IN AAAA { rcode REFUSED }",
        "rewrite continue cname a b ; rewrite cname c d",
        "rewrite name a b ; rewrite continue name c a ; rewrite ttl a 30",
        "etcd { path /a ; fallthrough } ; etcd { path /b }",
        "k8s_gateway example.org { apex dns.other } ; k8s_gateway example.org { ttl 5 }",
    ] {
        assert_eq!(load(&in_root(text)).expect(text).ignored, [], "{text}");
    }
}

#[test]
fn toml_gets_the_same_warnings() {
    let env = |_: &str| None;
    for lines in [
        "transfer = [{ to = \"192.0.2.1\" }, { to = \"192.0.2.2\" }]",
        "hosts = { files = \"/dev/null\", inline = [\"ttl 10\"], ttl = 20 }",
    ] {
        let text = format!("[[server]]\nzones = \".\"\n{lines}\n");
        let loaded = portolan_config::load_toml("a.toml", &text, &load_options(&env));
        assert_eq!(loaded.expect(lines).ignored.len(), 1, "{lines}");
    }
}
