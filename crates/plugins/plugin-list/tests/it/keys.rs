//! Tests of server block keys: zones, ports, schemes and conflicts between blocks.

use portolan_config::{LoadOptions, ServerBlockScheme, load_corefile};
use portolan_server::bind::BindTarget;

use crate::support::{assert_refused, assert_warned, block, config, load, load_options};

/// Loads a block with these keys and returns its zones as `zone:port`.
fn listeners(keys: &str, default_port: Option<u16>) -> Vec<String> {
    let env = |_: &str| None;
    let options = LoadOptions {
        default_port,
        ..load_options(&env)
    };
    let text = format!("{keys} {{\n whoami\n}}");
    let loaded = load_corefile("Corefile", &text, &options).expect(keys);
    let block = loaded.config.blocks.first().expect("a block");
    let of_key = |key: &portolan_config::Located<portolan_config::ServerBlockKey>| {
        key.zones
            .iter()
            .map(|zone| format!("{zone}:{}", key.port))
            .collect::<Vec<_>>()
    };
    block.keys.iter().flat_map(of_key).collect()
}

#[test]
fn keys_become_zones_and_ports() {
    for (keys, port, expected) in [
        (".", None, &[".:53"][..]),
        (".", Some(5311), &[".:5311"]),
        (
            "a:5310 b dns://c",
            Some(5311),
            &["a.:5310", "b.:5311", "c.:5311"],
        ),
        (
            ".:5310, example.org:5310",
            None,
            &[".:5310", "example.org.:5310"],
        ),
        ("EXAMPLE.org", None, &["example.org.:53"]),
        ("10.0.0.0/24", None, &["0.0.10.in-addr.arpa.:53"]),
        (
            "192.168.1.1/23:54",
            None,
            &["0.168.192.in-addr.arpa.:54", "1.168.192.in-addr.arpa.:54"],
        ),
        ("2001:db8::/32:53", None, &["8.b.d.0.1.0.0.2.ip6.arpa.:53"]),
        ("bücher.example", None, &["xn--bcher-kva.example.:53"]),
    ] {
        assert_eq!(listeners(keys, port), expected, "{keys}");
    }
}

#[test]
fn an_address_as_a_key_is_reported_with_a_hint_to_use_bind() {
    for (key, remedy) in [
        (
            "192.168.1.5:53",
            "write '.:53' and add 'bind 192.168.1.5' to the block",
        ),
        (
            "192.168.1.5",
            "write '.:53' and add 'bind 192.168.1.5' to the block",
        ),
        ("0.0.0.0:54", "write '.:54'"),
        ("*:53", "write '.:53'"),
    ] {
        assert_warned(&format!("{key} {{\n whoami\n}}"), &[remedy]);
    }
    for (key, remedy) in [
        ("[::]:53", "write '.:53'"),
        (
            "[2001:db8::1]:53",
            "write '.:53' and add 'bind 2001:db8::1' to the block",
        ),
    ] {
        assert_refused(&format!("{key} {{\n whoami\n}}"), &[remedy]);
    }
}

#[test]
fn unsupported_encrypted_schemes_are_rejected() {
    for scheme in ["grpc", "https3", "HTTPS3"] {
        assert_refused(
            &format!("{scheme}://. {{\n whoami\n}}"),
            &[&format!(
                "Corefile:1:1 - Error during parsing: error inspecting server blocks: '{scheme}://' server blocks are not supported yet"
            )],
        );
    }
}

#[test]
fn bind_with_a_port_is_a_zone() {
    assert_eq!(load("bind:53 {\n chaos\n}").unwrap().warnings, []);
}

#[test]
fn tls_has_a_port_and_needs_a_certificate() {
    let both = load(". tls://. {\n tls self\n whoami\n}").unwrap();
    let keys = &both.config.blocks[0].keys;
    let ports: Vec<_> = keys.iter().map(|key| (key.scheme, key.port)).collect();
    assert_eq!(
        ports,
        [(ServerBlockScheme::Dns, 53), (ServerBlockScheme::Tls, 853)]
    );
    for (text, remedy) in [
        (
            "TLS://.:8853 {\n whoami\n}",
            "Corefile:1:1 - Error during parsing: DNS over TLS needs a certificate: write 'tls",
        ),
        (
            "tls://.:53 {\n tls self\n whoami\n}\n. {\n whoami\n}",
            "Corefile:5:1 - Error during parsing: port 53 cannot be used for dns:// here and for \
             tls://",
        ),
        (
            "tls://. {\n tls one\n whoami\n}",
            "write 'tls CERTIFICATE KEY' with two files, 'tls self'",
        ),
        (
            "tls://. {\n tls a b {\n client_auth require\n }\n whoami\n}",
            "write verify_if_given or require_and_verify",
        ),
    ] {
        assert_refused(text, &[remedy]);
    }
    assert_warned(". {\n tls self\n whoami\n}", &["add 'tls://.' to"]);
}

#[test]
fn conflicting_blocks_are_rejected() {
    for (text, fragment) in [
        (
            ". {\n whoami\n}\n. {\n bind 127.0.0.1\n whoami\n}",
            "Corefile:4:1 - Error during parsing: cannot serve dns://.:53 on 127.0.0.1 - zone overlap listener capacity with dns://.:53",
        ),
        (
            ". {\n bind 127.0.0.1\n whoami\n}\n. {\n whoami\n}",
            "cannot serve dns://.:53 - zone overlap listener capacity with dns://.:53 on 127.0.0.1",
        ),
        (
            ". {\n bind 127.0.0.1 ::1\n whoami\n}\n. {\n bind ::1\n whoami\n}",
            "cannot serve dns://.:53 on ::1 - it is already defined",
        ),
        (
            "a.example {\n whoami\n}\nb.example {\n bind 127.0.0.1\n whoami\n}",
            "Corefile:4:1 - Error during parsing: this block has 'bind' and the one at Corefile:1:1 has none",
        ),
        (
            "a.example {\n bind lo\n whoami\n}\nb.example {\n whoami\n}",
            "this block lacks 'bind' and the one at Corefile:1:1 has one",
        ),
        (
            "10.0.0.0/23 {\n whoami\n}\n10.0.1.0/24 {\n whoami\n}",
            "dns://1.0.10.in-addr.arpa.:53",
        ),
    ] {
        assert_refused(text, &[fragment]);
    }
}

#[test]
fn non_conflicting_blocks_are_accepted() {
    for text in [
        "a.example {\n whoami\n}\nb.example {\n whoami\n}",
        ". {\n whoami\n}\n.:54 {\n whoami\n}",
        ". {\n bind 127.0.0.1\n whoami\n}\n. {\n bind 127.0.0.2\n whoami\n}",
        "a.example {\n bind 127.0.0.1\n whoami\n}\nb.example:54 {\n whoami\n}",
        ". {\n bind 127.0.0.1 127.0.0.2 {\n except 127.0.0.2\n }\n whoami\n}\n. {\n bind 127.0.0.2\n whoami\n}",
    ] {
        assert!(load(text).is_ok(), "{text}: {:?}", load(text));
    }
}

#[test]
fn bind_accepts_addresses_and_interfaces() {
    let block = block(
        ". {\n bind 127.0.0.1 fe80::1%eth0 eth0 {\n except 192.0.2.1\n }\n bind ::1\n whoami\n}",
    );
    let targets: Vec<String> = block
        .bind
        .iter()
        .flat_map(|bind| &bind.addresses)
        .map(BindTarget::to_string)
        .collect();
    assert_eq!(targets, ["127.0.0.1", "fe80::1%eth0", "eth0", "::1"]);
    assert_eq!(block.bind.first().expect("a bind").except.len(), 1);
    for (argument, fragment) in [
        ("", "Wrong argument count"),
        (
            "127.0.0.256",
            "not a valid IP address or interface name: \"127.0.0.256\"",
        ),
        (
            "127.0.0.1:53",
            "write 127.0.0.1: the port goes after the zone",
        ),
        ("[::1]:53", "write ::1: the port goes after the zone"),
        (
            "averylonginterfacename",
            "not a valid IP address or interface name",
        ),
    ] {
        assert_refused(&format!(". {{\n bind {argument}\n whoami\n}}"), &[fragment]);
    }
}

#[test]
fn an_http_endpoint_cannot_have_the_port_of_a_dns_listener() {
    for lines in [
        "ready :54",
        "health 127.0.0.1:54",
        "bind 127.0.0.1\nprometheus localhost:54",
        "bind 127.0.0.1\nready 0.0.0.0:54",
    ] {
        let text = format!(".:54 {{\n{lines}\nwhoami\n}}");
        assert_refused(
            &text,
            &["port 54 is also the DNS port of the block at Corefile:1"],
        );
    }
    config(".:54 {\nbind 127.0.0.1\nready 127.0.0.2:54\nwhoami\n}");
    config("quic://.:54 {\ntls self\nready :54\nwhoami\n}");
}
