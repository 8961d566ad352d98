//! Tests of `tsig`, `transfer` and `secondary`.

use std::fs;
use std::path::Path;

use portolan_authority::transfer::TransferClients;
use portolan_proto::{Opcode, Rtype};
use portolan_server::tsig::TsigRequirement;

use crate::support::{assert_refused, block, config, in_root, load, stanza};

#[test]
fn transfers_are_allowed_to_servers_networks_or_any_client() {
    let block = block(
        "a.org {\n transfer {\n to 192.0.2.1 [2001:db8::1]:5300 key K 192.0.2.0/24 192.0.2.3:54\n \
         source 192.0.2.9\n }\n transfer x.a.org {\n to *\n }\n tsig {\n secret k c2VjcmV0\n }\n}\n",
    );
    let [all, one] = &block.transfer[..] else {
        panic!("{:?}", block.transfer);
    };
    let actual = all.to.iter().map(|to| {
        let clients = match to.clients {
            TransferClients::Any => "*".to_owned(),
            TransferClients::Network(network) => network.to_string(),
            TransferClients::Server(server) => server.to_string(),
        };
        (clients, to.key.as_ref().map(|key| key.to_string()))
    });
    let key = Some("k.".to_owned());
    let expected = [
        ("192.0.2.1:53", key.clone()),
        ("[2001:db8::1]:5300", key),
        ("192.0.2.0/24", None),
        ("192.0.2.3:54", None),
    ]
    .map(|(clients, key)| (clients.to_owned(), key));
    assert_eq!(actual.collect::<Vec<_>>(), expected);
    assert_eq!(all.source, Some([192, 0, 2, 9].into()));
    assert_eq!(all.zones, ["a.org".parse().unwrap()]);
    assert_eq!(one.zones, ["x.a.org".parse().unwrap()]);
    assert_eq!(one.to[0].clients, TransferClients::Any);
}

#[test]
fn a_transfer_without_a_zone_causes_a_warning() {
    let warnings = |lines: &str| {
        let text = format!("a.org {{\n whoami\n transfer {{\n to *\n }}\n {lines}\n}}\n");
        let loaded = load(&text).unwrap();
        loaded
            .warnings
            .iter()
            .map(ToString::to_string)
            .filter(|warning| warning.contains("nothing to transfer"))
            .collect::<Vec<_>>()
    };
    for lines in [
        "zone",
        "file db",
        "auto {\n directory zones\n }",
        "secondary x.a.org {\n transfer from 192.0.2.1\n }",
    ] {
        assert_eq!(warnings(lines), [""; 0], "{lines}");
    }
    let [warning] = &warnings("file db b.org")[..] else {
        panic!("not one warning");
    };
    assert!(
        warning.starts_with("Corefile:3:2 - Warning: this block serves no zone within a.org."),
        "{warning}"
    );
}

#[test]
fn secondary_zones_have_primaries_and_an_optional_store() {
    let block = stanza(
        "secondary a.org { transfer from 192.0.2.1 192.0.2.2:54 key k ; transfer from 192.0.2.3 ; \
         store copies ; fallthrough } ; tsig { secret k c2VjcmV0 } ; root /nowhere",
    );
    let [secondary] = &block.secondary[..] else {
        panic!("{:?}", block.secondary);
    };
    assert_eq!(secondary.zones, ["a.org".parse().unwrap()]);
    assert_eq!(
        secondary.store.as_deref(),
        Some(Path::new("/nowhere/copies"))
    );
    assert!(secondary.fallthrough.is_some());
    let actual = secondary
        .primaries
        .iter()
        .map(|one| (one.server.to_string(), one.key.is_some()));
    let expected = [
        ("192.0.2.1:53", true),
        ("192.0.2.2:54", true),
        ("192.0.2.3:53", false),
    ]
    .map(|(server, is_signed)| (server.to_owned(), is_signed));
    assert_eq!(actual.collect::<Vec<_>>(), expected);
}

#[test]
fn keys_come_from_the_block_and_from_files() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("keys");
    fs::write(
        &file,
        "key \"two\" { algorithm hmac-sha1; secret \"c2VjcmV0\"; };",
    )
    .unwrap();
    let tsig = |text: &str| stanza(text).tsig.expect("it is there").value;
    let text = format!(
        "tsig b.org {{ secret One. c2VjcmV0 hmac-sha512 ; secrets {} ; require AXFR IXFR ; \
         require_opcode all }}",
        file.display()
    );
    let found = tsig(&text);
    let keys = found
        .keys
        .iter()
        .map(|key| format!("{} {}", key.name(), key.algorithm()));
    assert_eq!(
        keys.collect::<Vec<_>>(),
        ["one. hmac-sha512", "two. hmac-sha1"]
    );
    assert_eq!(
        found.require,
        TsigRequirement::Only(vec![Rtype::AXFR, Rtype::IXFR])
    );
    assert_eq!(found.require_opcode, TsigRequirement::All);
    let plain = tsig("tsig { require none ; require_opcode NOTIFY UPDATE }");
    assert_eq!(plain.require, TsigRequirement::Only(Vec::new()));
    assert_eq!(
        plain.require_opcode,
        TsigRequirement::Only(vec![Opcode::NOTIFY, Opcode::UPDATE])
    );
}

#[test]
fn errors_are_reported_without_secrets() {
    for (text, fragment) in [
        ("secondary", "write 'transfer from ADDRESS' into the braces"),
        (
            "secondary { transfer to 192.0.2.1 }",
            "write 'transfer from ADDRESS'",
        ),
        (
            "secondary { transfer from ns.example }",
            "'ns.example' is not an IP address",
        ),
        (
            "secondary { transfer from 192.0.2.1 key k }",
            "no TSIG key is named 'k.'",
        ),
        ("secondary { catalog }", "list the zones after 'secondary'"),
        ("transfer", "write 'to ADDRESS' into the braces"),
        ("transfer { to }", "write 'to ADDRESS... [key NAME]'"),
        (
            "transfer { to ns.example }",
            "'ns.example' is not an IP address",
        ),
        ("transfer { to 192.0.2.0/33 }", "illegal CIDR notation"),
        ("transfer { to key k }", "write 'ADDRESS key NAME'"),
        ("transfer { to * key }", "write 'ADDRESS key NAME'"),
        (
            "transfer { to * key k }",
            "'key' takes the name of a key, not its secret; define the key with 'tsig { secret \
             NAME SECRET }'",
        ),
        ("transfer { to * ; source x }", "'x' is not an IP address"),
        (
            "tsig { secret c2VjcmV0 }",
            "write 'secret NAME SECRET [ALGORITHM]'",
        ),
        (
            "tsig { secret a c2VjcmV0 b c }",
            "write 'secret NAME SECRET [ALGORITHM]'",
        ),
        (
            "tsig { secret a hmac-sha256 c2VjcmV0 }",
            "the algorithm is not one of",
        ),
        ("tsig { secret a c2VjcmV }", "not valid base64"),
        (
            "tsig { secrets /nowhere/keys }",
            "/nowhere/keys: cannot read the keys",
        ),
        ("tsig { require FOO }", "invalid RR type FOO"),
        ("tsig { require_opcode UPDAT }", "invalid opcode UPDAT"),
        (
            "tsig { secret a c2VjcmV0 ; secret A c2VjcmV1 }",
            "has a different secret",
        ),
    ] {
        let text = in_root(text);
        assert_refused(&text, &[fragment]);
        let errors = load(&text).unwrap_err();
        assert!(!errors.contains("c2Vj"), "{errors}");
    }
    // A secret among the zone arguments is not quoted either.
    let loaded = load(&in_root("tsig secret a c2VjcmV0/=")).unwrap();
    let warnings = format!("{:?}", loaded.warnings);
    assert!(warnings.contains("into the braces"), "{warnings}");
    assert!(!warnings.contains("c2Vj"), "{warnings}");
}

#[test]
fn the_digest_changes_with_a_secret() {
    let digest = |secret: &str| {
        let text = format!("tsig {{ secret a {secret} }} ; whoami");
        config(&in_root(&text)).digest
    };
    assert_eq!(digest("c2VjcmV0"), digest("c2VjcmV0"));
    assert_ne!(digest("c2VjcmV0"), digest("c2VjcmV1"));
}
