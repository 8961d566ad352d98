//! Tests of the input that `forward` accepts and rejects.

use std::time::Duration;

use portolan_forward::{AllowFrom, DohMethod, UpstreamConfig, UpstreamSelectionPolicy};
use portolan_proto::Rcode;

use crate::support::{assert_refused, assert_warned, in_root, load, stanza};

/// Stanzas that are accepted.
const ACCEPTED: &[&str] = &[
    "forward . 127.0.0.1",
    "forward . [::1]:53",
    "forward . ::1 fe80::1%eth0 127.0.0.1:5353 dns://127.0.0.2",
    "forward 10.9.3.0/18 127.0.0.1",
    "forward . /etc/resolv.conf 127.0.0.1",
    "forward . dns.example.org",
    "forward . 127.0.0.1 { health_check 0.5s domain example.org }",
    "forward . 127.0.0.1 { health_check 5s no_rec }",
    "forward . 127.0.0.1 { health_check 5s strict domain example.org }",
    "forward . 127.0.0.1 { max_fails 0 }",
    "forward . 127.0.0.1 { tls CA }",
    "forward . 127.0.0.1 { tls CERT KEY }",
    "forward . 127.0.0.1 { tls CERT KEY CA }",
    "forward . 127.0.0.1 { next NXDOMAIN SERVFAIL }",
    "forward . 127.0.0.1 { source_address 192.0.2.1 }",
    "forward . 127.0.0.1 { failover none }",
    "forward . 127.0.0.1 { private_zones none ; private_zones corp.example.org }",
    "forward . 127.0.0.1 { policy round_robin ; policy sequential ; policy random }",
    "forward . 127.0.0.1 { policy fastest }",
    "forward . 127.0.0.1 { forward_special_names ; case_randomization }",
    "forward . 127.0.0.1 { allow_from any }",
    "forward . 127.0.0.1 { resolver 192.0.2.1 [2001:db8::1]:54 }",
];

/// Stanzas with encrypted upstreams.
const ENCRYPTED: &[&str] = &[
    "forward . tls://[2400:3200::1%dns.alidns.com]:853 { tls }",
    "forward . tls://127.0.0.1%a:854 tls://127.0.0.2%b",
    "forward . https://127.0.0.1",
    "forward . 127.0.0.1 tls://9.9.9.9 { tls_servername dns.quad9.net }",
];

/// Invalid stanzas, each with a fragment of the expected error.
const REFUSED: &[(&str, &str)] = &[
    (
        "forward",
        "Wrong argument count or unexpected line ending after 'forward'",
    ),
    (
        "forward .",
        "Wrong argument count or unexpected line ending after '.' (an argument is missing: ",
    ),
    ("forward . 127.0.0.1 { foo }", "unknown property 'foo'"),
    (
        "forward . 127.0.0.1 { private_zones none lan }",
        "too many arguments",
    ),
    (
        "forward . 127.0.0.1 { max_fail 2 }",
        "unknown property 'max_fail' (did you mean 'max_fails'?)",
    ),
    (
        "forward . 1.1.1.1 1.1.1.2 1.1.1.3 1.1.1.4 1.1.1.5 1.1.1.6 1.1.1.7 1.1.1.8 1.1.1.9 \
         1.1.1.10 1.1.1.11 1.1.1.12 1.1.1.13 1.1.1.14 1.1.1.15 1.1.1.16",
        "more than 15 TOs configured: 16",
    ),
    ("forward . backup=192.0.2.1", "all upstreams are backups"),
    (
        "forward . 192.0.2.1 backup=192.0.2.2 { max_fails 0 }",
        "depends on the health tests",
    ),
    ("forward . 192.0.2.1 backup=", "invalid address"),
    ("forward . tls://1.1.1.1/x", "paths are not allowed"),
    ("forward . a27.0.0.1", "failed to resolve \"a27.0.0.1\""),
    (
        "forward . grpc://127.0.0.1",
        "'grpc' is not supported as a destination protocol in forward",
    ),
    (
        "forward aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 127.0.0.1",
        "unable to normalize 'aaaa",
    ),
    (
        "forward . 127.0.0.1 { max_concurrent many }",
        "'many' is not a whole number",
    ),
    (
        "forward . 127.0.0.1 { max_concurrent -4 }",
        "max_concurrent can't be negative: -4",
    ),
    ("forward . 127.0.0.1 { policy foo }", "unknown policy 'foo'"),
    (
        "forward . 127.0.0.1 { health_check 30 }",
        "time: missing unit in duration \"30\"",
    ),
    (
        "forward . 127.0.0.1 { health_check -1s }",
        "health_check can't be negative: -1s",
    ),
    (
        "forward . 127.0.0.1 { health_check 1s foo }",
        "health_check: unknown option foo",
    ),
    (
        "forward . 127.0.0.1 { health_check 1s domain }",
        "Wrong argument count",
    ),
    (
        "forward . 127.0.0.1 { health_check 1s domain a..b }",
        "health_check: invalid domain name a..b",
    ),
    (
        "forward . 127.0.0.1 { expire -1s }",
        "expire can't be negative: -1s",
    ),
    (
        "forward . 127.0.0.1 { read_timeout 0s }",
        "read_timeout must be positive",
    ),
    (
        "forward . 127.0.0.1 { max_age 5s ; expire 10s }",
        "max_age (5s) must not be less than expire (10s)",
    ),
    (
        "forward . 127.0.0.1 { failover NOERROR }",
        "cannot be used in failover",
    ),
    (
        "forward . 127.0.0.1 { next FOO }",
        "FOO is not a valid rcode",
    ),
    ("forward . 127.0.0.1 { next }", "Wrong argument count"),
    (
        "forward . 127.0.0.1 { source_address x }",
        "invalid IP address: \"x\"",
    ),
    (
        "forward . 127.0.0.1 { resolver x }",
        "invalid IP address: \"x\"",
    ),
    (
        "forward . 127.0.0.1 { doh_method PUT }",
        "unknown doh_method 'PUT'",
    ),
    (
        "forward . 127.0.0.1 { force_tcp x }",
        "Wrong argument count",
    ),
    (
        "forward . 127.0.0.1 { tls a b c d }",
        "Wrong argument count",
    ),
    (
        "forward . 127.0.0.1 { allow_from 10.0.0.0/33 }",
        "illegal CIDR notation \"10.0.0.0/33\"",
    ),
    ("forward . 127.0.0.1 { except }", "Wrong argument count"),
    (
        "forward . tls://127.0.0.1%a { tls_servername b }",
        "TLS servernames are set",
    ),
];

#[test]
fn valid_stanzas_are_accepted() {
    for text in ACCEPTED {
        let text = in_root(text);
        assert!(
            load(&text).is_ok(),
            "{text}\n{}",
            load(&text).err().unwrap_or_default()
        );
    }
}

#[test]
fn invalid_stanzas_are_rejected() {
    for (text, fragment) in REFUSED {
        assert_refused(&in_root(text), &[fragment]);
    }
}

#[test]
fn encrypted_upstreams_are_read() {
    for text in ENCRYPTED {
        let stanza = stanza(text).forward.remove(0);
        assert!(
            stanza.upstreams.iter().any(UpstreamConfig::is_encrypted),
            "{text}"
        );
    }
}

#[test]
fn the_upstreams_from_the_first_backup_on_are_backups() {
    for (upstreams, expected) in [
        ("192.0.2.1 backup", 0),
        ("192.0.2.1 backup=tls://192.0.2.2 backup=192.0.2.3", 2),
        ("192.0.2.1 backup=192.0.2.2,192.0.2.3 192.0.2.4", 3),
    ] {
        let forward = stanza(&format!("forward . {upstreams}")).forward.remove(0);
        assert_eq!(forward.backup_count, expected, "{upstreams}");
    }
}

#[test]
fn a_stanza_has_coredns_defaults() {
    let forward = stanza("forward . 192.0.2.1").forward.remove(0);
    assert!(forward.from.is_root());
    assert_eq!(forward.expire, Duration::from_secs(10));
    assert_eq!(forward.read_timeout, Duration::from_secs(2));
    assert_eq!((forward.max_fails, forward.max_connect_attempts), (2, None));
    assert_eq!(forward.policy, UpstreamSelectionPolicy::Random);
    assert_eq!(forward.health_check.interval, Duration::from_millis(500));
    assert!(!forward.health_check.no_rec && forward.health_check.domain.is_root());
    assert_eq!(
        (forward.max_concurrent, forward.allow_from.clone()),
        (0, None)
    );
}

#[test]
fn every_property_is_kept() {
    let forward = stanza(
        "forward example.org 192.0.2.1 192.0.2.2:54 dns.example.net /etc/resolv.conf { \
         except a.example.org 10.0.0.0/8 ; force_tcp ; prefer_udp ; expire 20s ; max_age 1m ; \
         max_idle_conns 5 ; read_timeout 1s ; max_fails 3 ; max_connect_attempts 0 ; \
         policy sequential ; health_check 30s no_rec domain a.example ; max_concurrent 1000 ; \
         next NXDOMAIN ; next servfail ; next_on_nodata ; failfast_all_unhealthy_upstreams ; \
         failover REFUSED ; doh_method GET ; source_address 192.0.2.9 ; resolver 192.0.2.8 ; \
         allow_from 10.0.0.0/8 192.0.2.7 }",
    );
    let forward = forward.forward.first().expect("a stanza");
    assert_eq!(
        (forward.from.to_string().as_str(), forward.upstreams.len()),
        ("example.org.", 4)
    );
    assert_eq!(forward.except.len(), 2);
    assert!(
        forward.force_tcp
            && forward.prefer_udp
            && forward.next_on_nodata
            && forward.failfast_all_unhealthy_upstreams
    );
    assert_eq!(forward.max_age, Some(Duration::from_secs(60)));
    assert_eq!(
        (forward.max_idle_conns, forward.max_connect_attempts),
        (5, Some(0))
    );
    assert_eq!(forward.policy, UpstreamSelectionPolicy::Sequential);
    assert!(forward.health_check.no_rec);
    assert_eq!(forward.next, [Rcode::SERVFAIL, Rcode::NXDOMAIN]);
    assert_eq!(forward.doh_method, DohMethod::Get);
    assert_eq!(
        forward.resolver.first().map(ToString::to_string).as_deref(),
        Some("192.0.2.8:53")
    );
    let Some(AllowFrom::Networks(networks)) = &forward.allow_from else {
        panic!("{forward:?}")
    };
    let networks: Vec<String> = networks.iter().map(ToString::to_string).collect();
    assert_eq!(networks, ["10.0.0.0/8", "192.0.2.7/32"]);
}

#[test]
fn upstreams_keep_their_kind() {
    let forward = stanza("forward . dns.example.net ./resolv.conf")
        .forward
        .remove(0);
    let [
        UpstreamConfig::Hostname { host, .. },
        UpstreamConfig::File(path),
    ] = forward.upstreams.as_slice()
    else {
        panic!("{forward:?}")
    };
    assert_eq!(host, "dns.example.net");
    assert_eq!(path, std::path::Path::new("./resolv.conf"));
}

#[test]
fn a_range_selects_all_of_its_reverse_zones() {
    let block = stanza("forward 192.168.0.0/22 127.0.0.1");
    assert_eq!(block.forward.len(), 1);
    let zones = block.forward[0].zones().map(ToString::to_string);
    let expected = (0..4).map(|octet| format!("{octet}.168.192.in-addr.arpa."));
    assert_eq!(Vec::from_iter(zones), Vec::from_iter(expected));
}

#[test]
fn name_servers_of_resolv_conf_files_count_as_upstreams() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("resolv.conf");
    let file = path.display();
    std::fs::write(&path, "# nothing\n").expect("a file");
    assert_refused(
        &in_root(&format!("forward . {file}")),
        &["no valid upstream addresses found"],
    );
    assert!(load(&in_root(&format!("forward . {file} 192.0.2.1"))).is_ok());
    std::fs::write(&path, "nameserver 192.0.2.1\n".repeat(15)).expect("a file");
    let text = in_root(&format!("forward . {file} 192.0.2.1"));
    assert_refused(&text, &["more than 15 TOs configured: 16"]);
}

#[test]
fn suspicious_stanzas_cause_a_warning() {
    assert_warned(
        &in_root("forward . /dev/null"),
        &["'/dev/null' cannot be read now: not a regular file"],
    );
    assert_warned(
        &in_root("forward . 192.0.2.1 { tls_servername a }"),
        &["tls and tls_servername have no effect"],
    );
    assert_warned(
        &in_root("forward . 192.0.2.1 { read_timeout 5s }"),
        &["read_timeout (5s) is longer than the 2.9s"],
    );
    assert_warned(
        &in_root("forward . /missing/resolv.conf"),
        &["'/missing/resolv.conf' cannot be read now"],
    );
}

#[test]
fn a_misplaced_directive_is_refused_in_a_long_list_of_blocks() {
    let list: String = (0..200)
        .map(|zone| format!("z{zone}.test {{\nforward . 192.0.2.1\nbind 127.0.0.1\n}}\n"))
        .collect();
    assert_eq!(load(&list).unwrap().config.blocks.len(), 1);
    let last = "last.test:54 {\nforward . 192.0.2.1 {\nbind 127.0.0.1\n}\n}\n";
    assert_refused(&format!("{list}{last}"), &["Corefile:803"]);
}
