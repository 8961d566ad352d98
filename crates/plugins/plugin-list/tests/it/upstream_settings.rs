//! Tests of the property `settings` of `forward`, and of the lines that win over a setting.

use portolan_forward::{ChoiceOverride, UpstreamOrigin};

use crate::support::{assert_refused, assert_warned, config, in_root, load_with, stanza};

#[test]
fn a_provider_is_a_host_name_without_settings() {
    let upstreams = |line: &str| {
        let forward = stanza(line).forward.remove(0);
        let upstreams: Vec<_> = forward.upstreams.iter().map(ToString::to_string).collect();
        (upstreams.join(" "), forward.backup_count)
    };
    assert_eq!(
        upstreams("forward . 192.0.2.1 backup=google"),
        ("192.0.2.1 google:53".to_owned(), 1)
    );
    let encrypted = "192.0.2.1 tls://8.8.8.8%dns.google tls://8.8.4.4%dns.google";
    assert_eq!(
        upstreams("forward . 192.0.2.1 backup=google { settings }"),
        (encrypted.to_owned(), 2)
    );
}

#[test]
fn settings_is_refused_where_chosen_servers_could_not_work() {
    for (line, fragment) in [
        ("forward lan 192.0.2.1 { settings }", "'forward .'"),
        (
            "forward . tls://192.0.2.1 { settings ; tls_servername a }",
            "%NAME",
        ),
        (
            "forward . 192.0.2.1 { settings ; max_fails 0 }",
            "health tests",
        ),
    ] {
        assert_refused(&in_root(line), &[fragment]);
    }
}

#[test]
fn the_variable_wins_only_in_a_line_that_uses_it() {
    for (to, value, origin, count) in [
        ("{$UPSTREAMS:192.0.2.1}", "", UpstreamOrigin::Default, 1),
        (
            "{$UPSTREAMS:192.0.2.1}",
            "192.0.2.1",
            UpstreamOrigin::Variable,
            1,
        ),
        (
            "{$UPSTREAMS:192.0.2.1}",
            "quad9; ::1,::2",
            UpstreamOrigin::Variable,
            4,
        ),
        ("192.0.2.1", "192.0.2.1", UpstreamOrigin::Default, 1),
    ] {
        let text = format!(". {{\n forward . {to} {{\n settings\n }}\n}}\n");
        let loaded = load_with(&text, &[("UPSTREAMS", value)]).unwrap();
        let forward = &loaded.config.blocks[0].forward[0];
        assert_eq!(
            (forward.origin, forward.upstreams.len()),
            (origin, count),
            "{to} {value}"
        );
        assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
    }
}

#[test]
fn a_semicolon_in_the_file_gets_a_warning() {
    assert_warned(
        ". {\n forward . 192.0.2.1;192.0.2.2\n}\n",
        &["remove the semicolon"],
    );
}

#[test]
fn the_line_that_names_a_zone_wins_over_a_setting() {
    let config = config(
        ". {
            hosts /dev/null static.example.org
            forward corp.example.org 192.0.2.2
            forward 10.0.1.0/24 192.0.2.2
            forward . 192.0.2.1 {
                settings
                local_zones closed.example.org
            }
        }
        block.example.org {
            forward . 192.0.2.3
        }
        port.example.org:54 {
            forward . 192.0.2.3
        }",
    );
    for (zone, expected) in [
        (".", None),
        ("example.org", None),
        ("a.static.example.org", Some(2)),
        ("a.corp.example.org", Some(3)),
        ("10.0.1.0/25", Some(4)),
        ("10.0.0.0/22", None),
        ("closed.example.org", Some(5)),
        ("block.example.org", Some(10)),
        ("port.example.org", None),
    ] {
        let line = match config.choice_override(&zone.parse().unwrap()) {
            Some(ChoiceOverride::Line(position)) => Some(position.line),
            Some(other) => panic!("{zone}: {other:?}"),
            None => None,
        };
        assert_eq!(line, expected, "{zone}");
    }
}
