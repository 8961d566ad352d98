//! Tests of the `clients` directive.

use crate::convert::round_trip;
use crate::support::{assert_refused, assert_warned, config, in_root, load};

const TWO_DIRECTIVES: &str = ".:54 {\n whoami\n}
.:55 {
    whoami
    clients {
        name Kids-Tablet 02-00-00-00-00-07 192.0.2.7
        forwarders 192.0.2.1
    }
    clients {
        name guests 198.51.100.0/24
        forwarders fd00::/64
    }
}";

#[test]
fn the_lines_of_one_block_add_up() {
    let settings = config(TWO_DIRECTIVES).clients.expect("the directive").value;
    let names = settings
        .names
        .iter()
        .flat_map(|rule| rule.ids.iter().map(move |id| format!("{} {id}", rule.name)));
    let expected = [
        "kids-tablet 02:00:00:00:00:07",
        "kids-tablet 192.0.2.7",
        "guests 198.51.100.0/24",
    ];
    assert_eq!(names.collect::<Vec<_>>(), expected);
    assert_eq!(settings.forwarders.len(), 2);
}

#[test]
fn the_directive_converts_to_a_top_level_table_and_back() {
    let toml = round_trip("clients", TWO_DIRECTIVES).expect("a valid Corefile");
    assert!(
        toml.contains("[clients]") && toml.contains("ids = ["),
        "{toml}"
    );
    let bare = round_trip("bare", &in_root("whoami\n clients")).expect("a valid Corefile");
    assert!(bare.contains("clients = true"), "{bare}");
}

#[test]
fn a_directive_in_a_later_block_is_reported_as_unused() {
    let text = ".:54 {\n whoami\n clients\n}\n.:55 {\n whoami\n clients\n}";
    assert_warned(text, &["Corefile:7", "'clients' is global"]);
}

#[test]
fn mistakes_are_rejected_with_their_fix() {
    for (lines, message) in [
        ("name tv", "write 'name NAME ID...'"),
        ("name 192.0.2.7 tv", "is an address, not a name"),
        ("name 02-00-00-00-00-07 tv", "is an address, not a name"),
        ("name kids-* 192.0.2.7", "is not a client name"),
        (
            "name tv 02:00:00:00:07",
            "is not an address, a range or a MAC address",
        ),
        (
            "name tv 192.0.2.7\n name pc 192.0.2.7/32",
            "192.0.2.7 is already named 'tv'",
        ),
        ("forwarders router", "illegal CIDR notation"),
        ("forwarder 192.0.2.1", "did you mean 'forwarders'"),
    ] {
        let text = in_root(&format!("clients {{\n {lines}\n }}"));
        assert_refused(&text, &["Corefile:", message]);
    }
}

#[test]
fn a_client_pattern_that_almost_matches_a_configured_name_is_reported() {
    let corefile = |pattern: &str| {
        format!(
            ". {{\nclients {{\nname kids-tablet 192.0.2.7\n}}\nblocklist {{\ndeny a.example\n\
             clients {pattern}\n}}\nforward . 192.0.2.53\n}}"
        )
    };
    let hint = "did you mean 'kids-tablet'";
    for pattern in ["kid-*", "kids-tablt", "kids-tabelt", "*-tablt"] {
        assert_warned(&corefile(pattern), &["Corefile:5", pattern, hint]);
    }
    for pattern in ["kids-*", "kids-tablet", "kids-laptop", "immich", "tv*"] {
        let warnings = load(&corefile(pattern)).expect("a valid Corefile").warnings;
        let is_reported = warnings.iter().any(|it| it.to_string().contains(hint));
        assert!(!is_reported, "{pattern}");
    }
}
