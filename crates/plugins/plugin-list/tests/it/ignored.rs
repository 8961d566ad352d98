//! Tests that settings without effect are listed as ignored.

use portolan_config::{BUILTIN_COREFILE, IgnoredDirectiveExtent};

use crate::support::{in_root, load};

/// Returns the directive, extent and line of each ignored setting, and asserts that each has a
/// warning.
fn ignored(text: &str) -> Vec<(&'static str, IgnoredDirectiveExtent, u32)> {
    let loaded = load(text).unwrap_or_else(|errors| panic!("{text}\n{errors}"));
    let marks = loaded.ignored.iter().map(|mark| {
        assert!(
            loaded
                .warnings
                .iter()
                .any(|it| it.position == mark.position)
        );
        (mark.directive, mark.extent, mark.position.line)
    });
    marks.collect()
}

#[test]
fn a_later_setting_of_a_listener_is_ignored_if_it_differs() {
    for (name, scheme, property) in [
        ("proxyproto", "dns", "{ allow 192.0.2.@ }"),
        ("timeouts", "dns", "{ idle @s }"),
        ("multisocket", "dns", "@"),
        ("https", "https", "{ max_connections @ }"),
        ("quic", "quic", "{ max_streams @ }"),
    ] {
        let tls = if scheme == "dns" {
            ""
        } else {
            "tls a.crt a.key"
        };
        let block = |zone: &str, port: u16, bind: u8, value: &str| {
            let property = property.replace('@', value);
            format!(
                "{scheme}://{zone}:{port} {{\n{name} {property}\nbind 127.0.0.{bind}\n{tls}\n}}\n"
            )
        };
        let after_first = |second: String| ignored(&(block("a", 853, 1, "2") + &second));
        assert_eq!(
            after_first(block("b", 853, 1, "3")),
            [(name, IgnoredDirectiveExtent::Whole, 7)]
        );
        assert_eq!(after_first(block("b", 853, 1, "2")), []);
        assert_eq!(after_first(block("b", 854, 1, "3")), []);
        assert_eq!(after_first(block("b", 853, 2, "3")), []);
    }
}

#[test]
fn directives_and_parts_without_effect_are_marked() {
    for (text, name, extent) in [
        ("auto", "auto", IgnoredDirectiveExtent::Whole),
        ("dnssec", "dnssec", IgnoredDirectiveExtent::Whole),
        (
            "dnstap listen :6000",
            "dnstap",
            IgnoredDirectiveExtent::Whole,
        ),
        ("quic", "quic", IgnoredDirectiveExtent::Whole),
        (
            "console :1 ; console :2",
            "console",
            IgnoredDirectiveExtent::Whole,
        ),
        (
            "hosts /dev/null { 192.0.2.1 }",
            "hosts",
            IgnoredDirectiveExtent::Part,
        ),
        (
            "forward . 192.0.2.1 { tls_servername a }",
            "forward",
            IgnoredDirectiveExtent::Part,
        ),
    ] {
        let marks = ignored(&in_root(text));
        assert!(
            matches!(marks[..], [(n, e, _)] if (n, e) == (name, extent)),
            "{text}: {marks:?}"
        );
    }
    let marks = ignored("a {\nreload 10s\n}\nb {\nreload 20s\n}");
    assert_eq!(marks, [("reload", IgnoredDirectiveExtent::Whole, 5)]);
}

#[test]
fn repetitions_and_stock_configurations_are_not_marked() {
    for text in [
        "a {\nreload\n}\nb {\nreload\n}",
        ". {\nconsole :1\nconsole :1\n}",
        "(s) {\ntls a.crt a.key\n}\n. {\nimport s\n}\ntls://. {\nimport s\n}",
        BUILTIN_COREFILE,
    ] {
        assert_eq!(ignored(text), [], "{text}");
    }
}
