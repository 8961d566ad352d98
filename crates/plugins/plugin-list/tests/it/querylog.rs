//! Tests of the `querylog` directive.

use std::time::Duration;

use portolan_config::ValidatedConfig;
use portolan_corefile::diagnostic::Diagnostics;
use portolan_querylog::directive::{HistorySettings, HistoryStorage, QueryLogDirective};

use crate::convert::round_trip;
use crate::support::{assert_refused, config, in_root};

const TWO_BLOCKS: &str = ".:54 {
    whoami
    querylog example.org {
        max_size 1MiB
        except a.example.org b.example.org
        except_clients tv-* 192.0.2.0/24
    }
}
.:55 {
    whoami
    querylog {
        max_size 1024KiB
        max_age 24h
        store off
    }
}";

fn history(config: &ValidatedConfig) -> Option<HistorySettings> {
    let directives: Vec<_> = config
        .blocks
        .iter()
        .flat_map(|block| block.plugins.get::<QueryLogDirective>())
        .map(|directive| &directive.value)
        .collect();
    HistorySettings::combine(&directives, &mut Diagnostics::default())
}

#[test]
fn the_blocks_share_one_set_of_settings_and_keep_their_own_exceptions() {
    let config = config(TWO_BLOCKS);
    let expected = HistorySettings {
        keeps_entries: true,
        max_size: 1 << 20,
        max_age: Duration::from_hours(24),
        store: HistoryStorage::Off,
    };
    assert_eq!(history(&config), Some(expected));
    let exceptions = config
        .blocks
        .iter()
        .flat_map(|block| block.plugins.get::<QueryLogDirective>())
        .map(|it| it.except.len() + it.except_clients.len());
    assert_eq!(exceptions.collect::<Vec<_>>(), [4, 0]);
}

#[test]
fn the_defaults_are_8_mib_and_a_week_in_the_state_directory() {
    let expected = HistorySettings {
        keeps_entries: true,
        max_size: 8 << 20,
        max_age: Duration::from_hours(168),
        store: HistoryStorage::StateDirectory,
    };
    assert_eq!(
        history(&config(&in_root("whoami ; querylog"))),
        Some(expected)
    );
    assert_eq!(history(&config(&in_root("whoami"))), None);
}

#[test]
fn the_directive_converts_to_toml_and_back() {
    let toml = round_trip("querylog", TWO_BLOCKS).expect("a valid Corefile");
    assert!(toml.contains("except-clients = ["), "{toml}");
    let bare = round_trip("bare", &in_root("whoami ; querylog")).expect("a valid Corefile");
    assert!(bare.contains("querylog = true"), "{bare}");
}

#[test]
fn conflicting_settings_are_rejected_with_both_positions() {
    for line in ["max_size 2MiB", "max_age 1h", "store elsewhere"] {
        let text = format!("{TWO_BLOCKS}\n.:56 {{\n querylog {{\n {line}\n }}\n}}");
        assert_refused(&text, &["Corefile:19", "differs from the one at Corefile:"]);
    }
}

#[test]
fn mistakes_are_rejected_with_their_fix() {
    for (lines, message) in [
        ("max_size 255KiB", "from 256KiB to 1GiB"),
        ("max_size 2GiB", "from 256KiB to 1GiB"),
        ("max_age 0s", "at least 1m"),
        ("except *.example.org", "includes its subdomains"),
        ("except_clients 192.0.2.*", "is not a client"),
        ("store", "store DIRECTORY|off"),
        ("maxsize 1MiB", "max_size"),
        ("}\n querylog {", "once per Server Block"),
    ] {
        let text = format!(". {{\n querylog {{\n {lines}\n }}\n}}");
        assert_refused(&text, &["Corefile:", message]);
    }
}

#[test]
fn an_age_in_weeks_is_rejected_with_the_valid_units() {
    assert_refused(". {\nquerylog {\nmax_age 1w\n}\n}", &["units: d, h"]);
}
