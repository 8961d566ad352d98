//! Tests of the directives for encrypted listeners, the PROXY protocol and dnstap.

use portolan_config::ServerBlockScheme;

use crate::support::{assert_refused, assert_warned, load};

#[test]
fn tls_and_quic_share_their_port() {
    let loaded = load("tls://. quic://. https://. {\n tls self\n whoami\n}").unwrap();
    let ports: Vec<_> = loaded.config.blocks[0]
        .keys
        .iter()
        .map(|key| (key.scheme, key.port))
        .collect();
    assert_eq!(
        ports,
        [
            (ServerBlockScheme::Tls, 853),
            (ServerBlockScheme::Quic, 853),
            (ServerBlockScheme::Https, 443)
        ]
    );
    assert_eq!(loaded.warnings, []);
}

#[test]
fn errors_include_a_remedy() {
    for (keys, lines, fragment) in [
        ("https://.", "", "DNS over HTTPS needs a certificate"),
        (
            "tls://.",
            "tls self\n whoami\n}\ntls://a.org {\n tls a b c {\n client_auth require_and_verify\n}",
            "has no effect on port 853",
        ),
        ("quic://.", "tls off", "QUIC requires TLS"),
        (
            "quic://.:53 .",
            "tls self",
            "port 53 cannot be used for dns:// here and for quic://",
        ),
        (
            "quic://. tls://. https://.:853",
            "tls self",
            "https:// here and for tls://",
        ),
        ("tls://. tls://.", "tls self", "cannot serve tls://.:853"),
        ("tls://.", "tls", "write 'tls CERTIFICATE KEY'"),
        (
            "tls://.",
            "tls {\n acme example.org\n}",
            "write 'traefik FILE'",
        ),
        ("tls://.", "tls off {\n caddy /data\n}", "remove 'off'"),
        (
            "tls://.",
            "tls self {\n designated 192.0.2.1\n}",
            "is not a valid server name",
        ),
        (
            "tls://.",
            "tls self {\n designated a.org b\n}",
            "'b' is not a valid address",
        ),
        (
            ".",
            "proxyproto {\n default trust\n}",
            "use, ignore, reject or skip",
        ),
        (".", "dnstap tap.sock ful", "neither 'full' nor a number"),
    ] {
        assert_refused(&format!("{keys} {{\n{lines}\n whoami\n}}"), &[fragment]);
    }
}

#[test]
fn unsafe_or_ineffective_settings_cause_a_warning() {
    for (keys, lines, fragment) in [
        (
            "https://.",
            "tls off",
            "the proxy's address and get its access rights",
        ),
        (".", "proxyproto", "write 'allow RANGE'"),
        (
            ".",
            "proxyproto {\n default use\n}",
            "any client can claim any source address",
        ),
        (
            "tls://.",
            "tls self {\n client_auth require_and_verify\n}",
            "write 'client_ca FILE'",
        ),
        (
            "tls://.",
            "tls a b c",
            "client certificates are not requested",
        ),
        ("tls://0.0.0.0", "tls self", "write 'tls://.:853'"),
        (".", "https", "add 'https://.' to"),
        (
            "tls://.",
            "tls self {\n keylog keys\n}",
            "can decrypt all queries",
        ),
        (
            "tls://.",
            "tls self\n whoami\n}\ntls://a.org {\n tls a b",
            "has no effect on port 853",
        ),
    ] {
        assert_warned(&format!("{keys} {{\n{lines}\n whoami\n}}"), &[fragment]);
    }
}
