//! Tests of the `blocklist` directive.

use crate::convert::round_trip;
use crate::support::{assert_refused, assert_warned, in_root, load, stanza};

#[test]
fn repeated_properties_add_up() {
    let block = stanza(
        "blocklist a.txt https://example.org/b.txt { allow a.example *.b.example ; allow c.example ; \
         rebind_protection ; clients 192.0.2.0/24 ; clients kids-* } ; blocklist ; forward . 192.0.2.53",
    );
    let [first, second] = block
        .plugins
        .get::<portolan_blocklist::directive::BlocklistSettings>()
    else {
        panic!("{:?}", block.plugins);
    };
    let names: Vec<_> = first.lists().map(|it| it.name()).collect();
    assert_eq!(names, ["a.txt", "b.txt"]);
    let allowed: Vec<_> = first.filter.allow.iter().map(|it| it.to_string()).collect();
    assert_eq!(allowed, ["a.example.", "b.example.", "c.example."]);
    assert_eq!(
        (first.filter.clients.len(), &first.filter.rebind_protection),
        (2, &Some(Vec::new()))
    );
    assert_eq!(
        (second.refresh.as_secs(), &second.filter.rebind_protection),
        (86_400, &None)
    );
}

#[test]
fn each_mistake_is_refused_with_its_fix() {
    for (text, fix) in [
        ("blocklist { whitelist a.txt }", "write 'allowlist'"),
        ("blocklist ftp://example.org/a", "starts with https://"),
        ("blocklist https://example.org:x/", "the host or port"),
        ("blocklist a.txt match_subdomains", "is a property"),
        (
            "blocklist { allow a.example deny b.example }",
            "is a property",
        ),
        (
            "blocklist { deny ||a.example^ }",
            "put patterns into a list",
        ),
        ("blocklist { deny 192.0.2.1 }", "is an address"),
        ("blocklist { allow }", "allow NAME..."),
        ("blocklist { clients 192.0.2.* }", "is not a client"),
        (
            "blocklist { block_response drop }",
            "nxdomain, null or refused",
        ),
        ("blocklist { refresh 0s }", "from 1s to 720h"),
        (
            "blocklist { bootstrap_dns dns.example }",
            "write an address",
        ),
        ("blacklist a.txt", "write 'blocklist'"),
    ] {
        assert_refused(&in_root(text), &[fix]);
    }
}

#[test]
fn a_password_in_a_url_is_refused_without_showing_it() {
    let errors = load(&in_root("blocklist https://me:sesame@example.org/")).unwrap_err();
    assert!(
        errors.contains("not supported") && !errors.contains("sesame"),
        "{errors}"
    );
}

#[test]
fn settings_without_effect_are_warned_about() {
    assert_warned(
        &in_root("blocklist a.txt ; whoami"),
        &["that has 'forward'"],
    );
    let plugin =
        "blocklist a.txt { domain_metrics ; bootstrap_dns 192.0.2.53:53 } ; forward . 192.0.2.53";
    assert_warned(&in_root(plugin), &["'domain_metrics' is ignored"]);
}

#[test]
fn every_property_round_trips_through_toml() {
    let corefile = in_root(
        "blocklist a.txt https://example.org/b.txt?c=1,2 { allowlist d.txt ; allow a.example ; \
         allow b.example ; deny c.example ; clients kids-* 02:00:00:00:00:07 ; \
         except_clients 192.0.2.10 ; match_subdomains ; block_response null ; \
         rebind_protection plex.direct ; refresh 12h ; store lists ; bootstrap_dns 192.0.2.53 ; \
         domain_metrics } ; blocklist { rebind_protection } ; blocklist ; forward . 192.0.2.53",
    );
    let toml = round_trip("Corefile", &corefile).expect("it is valid");
    for line in [
        "[[server.blocklist]]",
        "block-response = \"null\"",
        "rebind-protection = true",
    ] {
        assert!(toml.contains(line), "{toml}");
    }
}
