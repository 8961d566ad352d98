//! Tests of the `console` directive: its listen address and access control.

use portolan_config::{ConsoleEndpoint, ConsoleSettings};
use portolan_forward::AllowFrom;

use crate::support::{assert_refused, assert_warned, config, in_root};

fn console(stanza: &str) -> ConsoleSettings {
    config(&in_root(stanza)).console.expect("a console").value
}

#[test]
fn console_uses_the_health_address_its_own_or_is_off() {
    assert_eq!(config(&in_root("whoami")).console, None);
    assert_eq!(console("console").endpoint, ConsoleEndpoint::Health);
    assert_eq!(console("console off").endpoint, ConsoleEndpoint::Off);
    let ConsoleEndpoint::Address(address) = console("console localhost:8082").endpoint else {
        panic!("no address")
    };
    assert_eq!(address.to_string(), "localhost:8082");
}

#[test]
fn the_console_of_the_last_block_applies() {
    let text = ".:54 {\n whoami\n console off\n}\n.:55 {\n whoami\n console :8082\n}";
    let endpoint = config(text).console.map(|console| console.value.endpoint);
    assert!(
        matches!(endpoint, Some(ConsoleEndpoint::Address(_))),
        "{endpoint:?}"
    );
    assert_warned(text, &["Corefile:3", "'console' is global"]);
}

#[test]
fn access_is_restricted_by_network_host_and_token() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("token");
    let secret = "0123456789abcdef0123456789abcdef";
    std::fs::write(&path, format!("{secret}\n")).expect("a file");
    let properties = format!(
        "console {{\n allow_from local 203.0.113.0/24\n host dns.example.org bücher.example\n \
         token_file {}\n }}",
        path.display()
    );
    let console = console(&properties);
    let Some(AllowFrom::Local(networks)) = &console.allow_from else {
        panic!("{console:?}")
    };
    assert_eq!(networks.len(), 1);
    let hosts: Vec<String> = console.hosts.iter().map(ToString::to_string).collect();
    assert_eq!(hosts, ["dns.example.org.", "xn--bcher-kva.example."]);
    assert!(!format!("{console:?}").contains(secret));
    assert_eq!(&*console.token.expect("a token").0, secret.as_bytes());
}

#[test]
fn invalid_settings_are_reported_with_a_remedy() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).expect("a file");
        in_root(&format!("console {{\n token_file {}\n }}", path.display()))
    };
    let short = file("short", "secret\n");
    let words = file("words", &"two words ".repeat(8));
    for (text, expected) in [
        (in_root("console 8080"), "missing port in address"),
        (in_root("console off :8080"), "Wrong argument count"),
        (in_root("console {\n host a..b\n }"), "'a..b': "),
        (in_root("console {\n allow_from lan\n }"), "'lan'"),
        (
            in_root("console {\n hosts a\n }"),
            "unknown property 'hosts'",
        ),
        (
            in_root("console {\n token_file /none\n }"),
            "/none: cannot read it",
        ),
        (
            short,
            "6 bytes long, must be at least 32: generate one with",
        ),
        (words, "a single word of ASCII"),
    ] {
        assert_refused(&text, &["Corefile:", expected]);
    }
}
