//! Tests of the `dnssec` directive.

use crate::support::{assert_refused, assert_warned, block, load_options};

/// Returns a Corefile with a `dnssec` that has these properties, followed by other directives. `;`
/// is a line break.
fn corefile(directives: &str, properties: &str) -> String {
    format!("example.org {{;dnssec {{;{properties};}};{directives};}}").replace(';', "\n")
}

#[test]
fn a_key_is_named_by_either_file_or_by_neither() {
    let text = corefile(
        "root /etc;file db",
        "key file Ka.+013+1.key Ka.+013+1.private;key file /Kb",
    );
    let dnssec = block(&text).dnssec.unwrap();
    let keys: Vec<_> = dnssec
        .keys
        .iter()
        .map(|key| key.path.to_str().unwrap())
        .collect();
    assert_eq!(keys, ["/etc/Ka.+013+1", "/Kb"]);
    assert_eq!(
        (dnssec.is_compact, dnssec.has_cds, dnssec.cache_capacity),
        (false, false, 10_000)
    );
}

#[test]
fn pem_keys_have_an_algorithm_and_convert_to_toml() {
    let text = corefile(
        "root /etc;file db",
        "pem_key a.key rsasha256;pem_key /b.pem 15",
    );
    let dnssec = block(&text).dnssec.unwrap();
    let keys = dnssec
        .keys
        .iter()
        .map(|key| (key.path.to_str().unwrap(), key.pem_algorithm));
    assert_eq!(
        keys.collect::<Vec<_>>(),
        [("/etc/a.key", Some(8)), ("/b.pem", Some(15))]
    );
    let options = load_options(&|_: &str| None);
    // The conversion fails unless its result means the same.
    portolan_config::corefile_to_toml("Corefile", &text, &options).unwrap();
}

#[test]
fn errors_have_a_position_and_a_remedy() {
    for (directives, properties, position, remedy) in [
        (
            "file db",
            "pem_key k.pem ED448",
            ":3:15",
            "one of RSASHA256",
        ),
        ("file db", "key K", ":3:5", "key file KEY"),
        (
            "file db",
            "key file K;denial nsec3",
            ":4:8",
            "denial compact",
        ),
        ("forward . 192.0.2.1", "key file K", ":2:1", "'secondary'"),
        ("whoami", "key file K", ":2:1", "write 'zone'"),
        (
            "file db {;fallthrough;}",
            "key file K",
            ":5:1",
            "remove 'fallthrough'",
        ),
        (
            "file db;sign db",
            "key file K",
            ":6:1",
            "'dnssec' with the keys",
        ),
    ] {
        assert_refused(&corefile(directives, properties), &[position, remedy]);
    }
}

#[test]
fn a_template_in_a_signed_zone_causes_a_warning() {
    let text = corefile("file db;template IN AAAA {;rcode NOERROR;}", "key file K");
    assert_warned(&text, &["are not signed"]);
}
