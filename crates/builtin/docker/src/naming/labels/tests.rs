use std::net::IpAddr;
use std::sync::Arc;

use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};

use super::problems::{MAX_LABEL_TEXT, MAX_PROBLEMS};
use super::target::MAX_TARGETS;
use super::*;
use crate::facts::details::ContainerDetails;

#[test]
fn names_are_split_normalized_and_kept_in_order() {
    let longest = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(61));
    for (text, expected) in [
        ("app.example.org", vec!["app.example.org."]),
        (
            "a.example, b.example ,c.example",
            vec!["a.example.", "b.example.", "c.example."],
        ),
        (
            "a.example b.example\tc.example",
            vec!["a.example.", "b.example.", "c.example."],
        ),
        ("a.example\nb.example\r\n", vec!["a.example.", "b.example."]),
        ("A.Example,a.example.,a.EXAMPLE", vec!["a.example."]),
        ("my_app.example", vec!["my_app.example."]),
        ("*.apps.example", vec!["*.apps.example."]),
        ("bücher.example", vec!["xn--bcher-kva.example."]),
        ("nas", vec!["nas."]),
        ("-a,192.0.2.1", vec!["-a.", "192.0.2.1."]),
        (longest.as_str(), vec![&*format!("{longest}.")]),
        (
            "\"app.example, b.example\"",
            vec!["app.example.", "b.example."],
        ),
        (
            "'a.example' \u{201c}b.example\u{201d}",
            vec!["a.example.", "b.example."],
        ),
        (" , ,, ", vec![]),
        ("", vec![]),
    ] {
        let request = read_one(text);
        assert_eq!(texts(&request.names), expected, "{text:?}");
        assert_eq!(request.problems, IgnoredLabelValues::default(), "{text:?}");
    }
}

#[test]
fn invalid_names_are_skipped_and_counted() {
    let long_name = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(62));
    let long_label = format!("{}.example", "a".repeat(64));
    for bad in [
        "a..example",
        ".example",
        ".",
        "..",
        "*",
        "a*.example",
        "a.*.example",
        "**.example",
        "be\u{7}ll.example",
        "nul\0.example",
        "esc\u{1b}[31m.example",
        "http://a.example",
        "{{name}}.example",
        "a/b.example",
        "a:80",
        "a\\.example",
        &long_name,
        &long_label,
    ] {
        let request = read_one(&format!("{bad},good.example"));
        assert_eq!(texts(&request.names), ["good.example."], "{bad:?}");
        assert_eq!(request.problems.count, 1, "{bad:?}");
        let description = &request.problems.descriptions[0];
        assert!(
            description.chars().all(|c| !c.is_control()) && description.len() < 300,
            "{description}"
        );
    }
}

#[test]
fn labels_are_read_in_the_order_configured() {
    let labels = labels([("second", "b.example a.example"), ("first", "a.example")]);
    let keys = ["first".to_owned(), "second".to_owned()];
    assert_eq!(
        texts(&read(&labels, options(&keys)).names),
        ["a.example.", "b.example."]
    );
}

#[test]
fn rules_add_names_when_enabled() {
    let labels = labels([
        ("names", "a.example, b.example"),
        (
            "traefik.http.routers.z.rule",
            "Host(`z.example`) && !Host(`x.example`)",
        ),
        (
            "traefik.http.routers.b.rule",
            "\"Host(`B.example`) || Host(`c.example`)\"",
        ),
        ("traefik.tcp.routers.t.rule", "HostSNI(`*`)"),
    ]);
    let keys = keys();
    let without = read(&labels, options(&keys));
    assert_eq!(texts(&without.names), ["a.example.", "b.example."]);
    let with = LabelParseOptions {
        rules: true,
        ..options(&keys)
    };
    let request = read(&labels, with);
    assert_eq!(
        texts(&request.names),
        ["a.example.", "b.example.", "c.example.", "z.example."]
    );
    assert_eq!(request.problems, IgnoredLabelValues::default());
}

#[test]
fn invalid_rules_are_counted_and_do_not_affect_others() {
    let labels = labels([
        ("traefik.http.routers.a.rule", "Host(`a.example`"),
        (
            "traefik.http.routers.b.rule",
            "Host(`b c`) || Host(`good.example`)",
        ),
        ("traefik.http.routers.c.rule", "HostRegexp(`.*`)"),
    ]);
    let options = LabelParseOptions {
        keys: &[],
        rules: true,
        max_names: 9,
        ..LabelParseOptions::default()
    };
    let request = read(&labels, options);
    assert_eq!(texts(&request.names), ["good.example."]);
    // A pattern provides no name, but it is valid.
    assert_eq!(request.problems.count, 2);
}

#[test]
fn name_limit_covers_lists_and_rules_together() {
    let labels = labels([
        ("names", "a.example"),
        (
            "traefik.http.routers.r.rule",
            "Host(`b.example`, `c.example`, `d.example`)",
        ),
    ]);
    let options = LabelParseOptions {
        keys: &keys(),
        rules: true,
        max_names: 2,
        ..LabelParseOptions::default()
    };
    let request = read(&labels, options);
    assert_eq!(texts(&request.names), ["a.example.", "b.example."]);
    assert_eq!(request.problems.count, 2);
}

#[test]
fn targets_are_addresses_or_one_name() {
    for (text, expected) in [
        ("192.0.2.7", Some("192.0.2.7")),
        (
            "192.0.2.7, 2001:db8::7 192.0.2.7",
            Some("192.0.2.7 2001:db8::7"),
        ),
        ("proxy.example.org", Some("proxy.example.org.")),
        ("", None),
    ] {
        let request = read_with(TARGET_LABEL, text);
        assert_eq!(target_text(&request), expected.map(str::to_owned), "{text}");
        assert_eq!(request.problems.count, 0, "{text}");
    }
}

#[test]
fn alias_that_resembles_a_keyword_is_used_and_reported() {
    for (text, meant) in [
        ("containers", Some("container")),
        ("Container", Some("container")),
        ("\"contianer\"", Some("container")),
        ("hosts", Some("host")),
        ("containers.", None),
        ("host1", None),
        ("proxy", None),
        ("hosts.example", None),
    ] {
        let request = read_with(TARGET_LABEL, text);
        let name = text.trim_matches('"').trim_end_matches('.').to_lowercase();
        assert_eq!(target_text(&request), Some(format!("{name}.")), "{text}");
        assert_eq!(request.problems.count, 0, "{text}");
        assert_eq!(
            request.misspelt.map(|it| it.meant.as_str()),
            meant,
            "{text}"
        );
    }
    let request = read_with(TARGET_LABEL, "containers:lan");
    let description = request.problems.descriptions.concat();
    assert!(
        description.ends_with(": write container:NETWORK"),
        "{description}"
    );
}

#[test]
fn unusable_targets_are_ignored_with_a_warning() {
    for text in [
        "a.example b.example",
        "192.0.2.7 a.example",
        "0.0.0.0",
        "192.0.2.7 ::",
        "256.1.1.1",
        "*.example",
        "a..b",
        "192.0.2.7/24",
    ] {
        let request = read_with(TARGET_LABEL, text);
        assert_eq!(request.target, None, "{text}");
        assert_eq!(request.problems.count, 1, "{text}");
    }
}

#[test]
fn targets_beyond_the_limit_are_counted() {
    let text: Vec<String> = (0..70).map(|n| format!("192.0.2.{n}")).collect();
    let request = read_with(TARGET_LABEL, &text.join(" "));
    assert!(matches!(
        request.target,
        Some(ContainerDnsTarget::Addresses(some)) if some.len() == MAX_TARGETS
    ));
    assert_eq!(request.problems.count, 6);
    assert_eq!(
        request.problems.descriptions,
        ["portolan.target: the container exceeds its limit of 64 targets by 6"]
    );
}

#[test]
fn ttl_is_limited_to_one_day() {
    for (text, expected, problems) in [
        ("0", Some(0), 0),
        (" 300 ", Some(300), 0),
        ("86400", Some(86_400), 0),
        ("86401", None, 1),
        ("-1", None, 1),
        ("5m", None, 1),
        ("", None, 1),
    ] {
        let request = read_with(TTL_LABEL, text);
        assert_eq!(
            (request.ttl, request.problems.count),
            (expected, problems),
            "{text:?}"
        );
    }
}

#[test]
fn ten_thousand_names_are_cut_to_the_first() {
    let text: Vec<String> = (0..10_000).map(|n| format!("n{n}.x")).collect();
    let keys = keys();
    let options = LabelParseOptions {
        max_names: 100,
        ..options(&keys)
    };
    let request = read(&labels([("names", &*text.join(","))]), options);
    assert_eq!(request.names.len(), 100);
    assert_eq!(request.names[99].to_string(), "n99.x.");
    assert!(request.problems.count > 5_000);
    assert!(request.problems.descriptions.len() <= MAX_PROBLEMS);
}

#[test]
fn a_huge_label_is_read_up_to_a_separator() {
    let text = format!("first.example {}", "é".repeat(MAX_LABEL_TEXT));
    let request = read_one(&text);
    assert_eq!(texts(&request.names), ["first.example."]);
    assert_eq!(request.problems.count, 1);
    assert_eq!(read_one(&"a".repeat(MAX_LABEL_TEXT + 1)).names, []);
}

#[test]
fn derived_names_come_after_label_names() {
    let derived = derived(&["x", "y"]);
    let keys = keys();
    let with = LabelParseOptions {
        derived: Some(&derived),
        ..options(&keys)
    };
    let request = read(&labels([("names", "a.example,app.x")]), with);
    assert_eq!(texts(&request.names), ["a.example.", "app.x.", "app.y."]);
    assert_eq!(request.explicit_count, 2);
    let few = LabelParseOptions {
        max_names: 2,
        ..with
    };
    let request = read(&labels([("names", "a.example")]), few);
    assert_eq!(texts(&request.names), ["a.example.", "app.x."]);
    assert_eq!(request.problems.count, 1);
}

#[test]
fn container_can_opt_out_of_patterns_and_rules() {
    let derived = derived(&["x"]);
    let keys = keys();
    let only = ["traefik.enable=true", "dns"].map(|text| text.parse().unwrap());
    let with = LabelParseOptions {
        rules: true,
        derived: Some(&derived),
        ..options(&keys)
    };
    let chosen = LabelParseOptions {
        only: &only,
        ..with
    };
    let rule = ("traefik.http.routers.r.rule", "Host(`r.example`)");
    for (label, options, is_open) in [
        (("a", "b"), with, true),
        (("portolan.names", "off"), with, false),
        (("portolan.names", "\"Off\""), with, false),
        (("portolan.names", "no"), with, true),
        (("a", "b"), chosen, false),
        (("dns", ""), chosen, true),
        (("traefik.enable", "true"), chosen, true),
    ] {
        let request = read(&labels([("names", "a.example"), rule, label]), options);
        let expected = if is_open {
            vec!["a.example.", "r.example.", "app.x."]
        } else {
            vec!["a.example."]
        };
        assert_eq!(texts(&request.names), expected, "{label:?}");
        assert_eq!(request.problems.count, u64::from(label.1 == "no"));
    }
}

#[test]
fn one_off_containers_get_no_derived_names() {
    let derived = derived(&["x"]);
    let keys = keys();
    let with = LabelParseOptions {
        derived: Some(&derived),
        ..options(&keys)
    };
    let one_off = ("com.docker.compose.oneoff", "True");
    let request = read(&labels([("names", "a.example"), one_off]), with);
    assert_eq!(texts(&request.names), ["a.example."]);
}

#[test]
fn variables_of_nginx_proxy_name_a_container() {
    let with = LabelParseOptions {
        nginx_proxy: true,
        ..options(&[])
    };
    for (env, expected, problems) in [
        (
            r#"["VIRTUAL_HOST=a.lan, b.lan,,*.c.lan"]"#,
            &["a.lan.", "b.lan.", "*.c.lan."][..],
            0,
        ),
        (r#"["VIRTUAL_HOST=~^x\\..*,www.x.*,d.lan"]"#, &["d.lan."], 2),
        (
            r#"["VIRTUAL_HOST=\"a.lan,b.lan\""]"#,
            &["a.lan.", "b.lan."],
            0,
        ),
        (r#"["LETSENCRYPT_HOST=a.lan"]"#, &[], 0),
        (
            r#"["VIRTUAL_HOST=a.lan", "VIRTUAL_HOST_MULTIPORTS=secret: {"]"#,
            &[],
            1,
        ),
        (r#"["VIRTUAL_HOST=port.lan:8080", "A=secret"]"#, &[], 1),
    ] {
        let entries: Option<Vec<String>> = serde_json::from_str(env).unwrap();
        let variables = NginxProxyVariables::from_environment(entries.iter().flatten());
        let details = Arc::new(ContainerDetails {
            variables,
            ..ContainerDetails::default()
        });
        let facts = ContainerNamingInputs {
            labels: &Labels::default(),
            name: "app",
            image: "",
            details: Some(&details),
        };
        let request = super::read(facts, with);
        assert_eq!(texts(&request.names), expected, "{env}");
        assert_eq!(request.problems.count, problems, "{env}");
        let description = request.problems.descriptions.concat();
        assert!(!description.contains("secret"), "{description}");
        assert_eq!(description.contains("port.lan:8080"), env.contains("8080"));
        assert!(request.problems.are_all_variables());
        assert!(super::read(facts, options(&[])).names.is_empty());
    }
}

#[test]
fn sites_of_caddy_name_a_container() {
    let prefixes = ["caddy".to_owned()];
    let with = LabelParseOptions {
        caddy: &prefixes,
        ..options(&[])
    };
    let sites = labels([
        ("caddy", "a.lan {$DOMAIN} b!.lan"),
        ("caddy.tls", "internal"),
    ]);
    let request = read(&sites, with);
    assert_eq!(texts(&request.names), ["a.lan."]);
    assert_eq!((request.explicit_count, request.problems.count), (1, 2));
}

#[test]
fn underscores_and_quadlet_prefixes_give_a_second_name() {
    let unit = "PODMAN_SYSTEMD_UNIT";
    for (name, label, max_names, expected) in [
        ("my_app", "x", 9, "my_app my-app"),
        ("my_app", "x", 1, "my_app"),
        ("systemd-wiki", unit, 9, "systemd-wiki wiki"),
        ("systemd-wiki", "x", 9, "systemd-wiki"),
    ] {
        assert_eq!(derive_names(name, "app", label, max_names), expected);
    }
}

#[test]
fn infra_containers_get_no_derived_names() {
    for (name, image, expected) in [
        ("0123456789ab-infra", "localhost/podman-pause:4.3.1-0", ""),
        ("media-infra", "", ""),
        ("media-infra", "app", "media-infra"),
    ] {
        assert_eq!(derive_names(name, image, "x", 9), expected);
    }
}

/// Returns the first labels of the names that the pattern `{container}._x.lan` gives a container.
fn derive_names(name: &str, image: &str, label: &str, max_names: usize) -> String {
    let derived = NamePatternConfig {
        layer: portolan_table::TableLayerId(2),
        patterns: vec![NamePattern(vec![
            NamePatternSegment::Value(NamePatternPlaceholder::Container),
            NamePatternSegment::Text("._x.lan".to_owned()),
        ])],
        node: "nas".into(),
    };
    let labels = Labels::from_iter([(label.to_owned(), String::new())]);
    let facts = ContainerNamingInputs {
        labels: &labels,
        name,
        image,
        details: None,
    };
    let options = LabelParseOptions {
        derived: Some(&derived),
        max_names,
        ..LabelParseOptions::default()
    };
    let request = super::read(facts, options);
    assert_eq!(request.problems.count, 0, "{name}");
    let names: Vec<_> = request
        .names
        .iter()
        .map(|name| name.to_string().replace("._x.lan.", ""))
        .collect();
    names.join(" ")
}

/// Returns patterns that put the container's name into each of `zones`.
fn derived(zones: &[&str]) -> NamePatternConfig {
    use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};

    let pattern = |zone: &&str| {
        let zone = NamePatternSegment::Text(format!(".{zone}"));
        NamePattern(vec![
            NamePatternSegment::Value(NamePatternPlaceholder::Container),
            zone,
        ])
    };
    NamePatternConfig {
        layer: portolan_table::TableLayerId(1),
        patterns: zones.iter().map(pattern).collect(),
        node: "host-a".into(),
    }
}

fn labels<const N: usize>(pairs: [(&str, &str); N]) -> Labels {
    pairs.into_iter().collect()
}

fn keys() -> [String; 1] {
    ["names".to_owned()]
}

fn options(keys: &[String]) -> LabelParseOptions<'_> {
    LabelParseOptions {
        keys,
        max_names: 1_000,
        ..LabelParseOptions::default()
    }
}

/// Parses labels without any inspection details.
fn read(labels: &Labels, options: LabelParseOptions<'_>) -> ParsedContainerLabels {
    let facts = ContainerNamingInputs {
        labels,
        name: "app",
        image: "",
        details: None,
    };
    super::read(facts, options)
}

fn read_one(text: &str) -> ParsedContainerLabels {
    read(&labels([("names", text)]), options(&keys()))
}

fn read_with(key: &str, text: &str) -> ParsedContainerLabels {
    read(
        &labels([("names", "app.example"), (key, text)]),
        options(&keys()),
    )
}

fn texts(names: &[Name]) -> Vec<String> {
    names.iter().map(Name::to_string).collect()
}

fn target_text(request: &ParsedContainerLabels) -> Option<String> {
    request.target.as_ref().map(|target| match target {
        ContainerDnsTarget::Public(targets) => format!("{targets:?}"),
        ContainerDnsTarget::Host => "this host".to_owned(),
        ContainerDnsTarget::Own(networks) => format!("own {networks:?}"),
        ContainerDnsTarget::Alias(name) => name.to_string(),
        ContainerDnsTarget::Addresses(addresses) => {
            let texts: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
            texts.join(" ")
        }
    })
}
