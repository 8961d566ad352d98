//! A range in IPv4-mapped form means the IPv4 range in every directive.

use crate::support::stanza;

#[test]
fn the_mapped_form_equals_the_ipv4_form() {
    for text in [
        "acl { block net @ }",
        "forward . 192.0.2.1 { allow_from @ }",
        "console { allow_from @ }",
        "transfer { to @ }",
        "proxyproto { allow @ }",
        "loadbalance { prefer @ }",
        "hosts /dev/null { localise_queries @ }",
        "docker-cluster { cluster_networks @ }",
    ] {
        for (mapped, plain) in [
            ("::ffff:192.168.9.0/120", "192.168.9.0/24"),
            ("::ffff:192.168.9.7", "192.168.9.7"),
        ] {
            let [mapped, plain] = [mapped, plain].map(|it| stanza(&text.replace('@', it)));
            assert_eq!(mapped, plain, "{text}");
        }
    }
}
