//! The `etcd` directive.

use crate::support::{assert_refused, load};

#[test]
fn a_block_from_coredns_loads_with_its_obsolete_properties() {
    let loaded = load(
        "skydns.local {\n etcd {\n stubzones\n debug\n upstream /etc/resolv.conf\n path skydns/\n\
         endpoint http://a:2379 b:2379\n min-lease-ttl 60\n max-lease-ttl 2h30m\n \
         fallthrough\n }\n}",
    )
    .unwrap();
    assert_eq!(loaded.warnings, []);
    let etcd = &loaded.config.blocks[0]
        .plugins
        .get::<portolan_etcd::directive::EtcdDirective>()[0];
    assert_eq!(etcd.prefix, "/skydns/");
    assert_eq!(etcd.connection.urls(), ["http://a:2379", "http://b:2379"]);
}

#[test]
fn contradictions_are_errors_that_name_the_fix() {
    for (directives, message) in [
        ("etcd {\n exact\n}", "write 'etcd ZONE'"),
        (
            "etcd a.org {\n exact\n fallthrough\n}",
            "remove 'fallthrough' or 'exact'",
        ),
        (
            "etcd {\n min-lease-ttl 2h\n max-lease-ttl 1h\n}",
            "must not exceed",
        ),
        ("etcd {\n min-lease-ttl -1\n}", "must be from 0 to"),
        (
            "etcd {\n credentials root\n}",
            "requires a user and a password",
        ),
        (
            "etcd {\n endpoint a credentials root hunter2\n}",
            "put 'credentials' on a line of its own",
        ),
        (
            "etcd a.org\n dnssec a.org {\n key file K\n}",
            "add 'exact' to 'etcd'",
        ),
    ] {
        assert_refused(&format!(". {{\n{directives}\n}}"), &[message]);
    }
}

#[test]
fn a_zone_that_hides_the_keys_gets_a_warning() {
    let warnings = |directives| {
        let loaded = load(&format!("a.org {{\n{directives}\n}}")).unwrap();
        loaded
            .warnings
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n")
    };
    assert!(warnings("file db\n etcd sub.a.org").contains("never used: add 'exact'"));
    assert_eq!(warnings("file db {\n fallthrough\n}\n etcd"), "");
    assert_eq!(warnings("file db\n etcd {\n exact\n}"), "");
}
