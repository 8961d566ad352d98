//! `portolan dnssec ds`: prints the DS records for the parent zone.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use clap::Subcommand;
use portolan_authority::dnssec::{LoadedDnssecKey, now};
use portolan_daemon::{ConfigOrigin, ServerOptions};
use portolan_proto::Name;
use portolan_zone::dnssec::entry_keys;

use crate::terminal::print;

/// The subcommands of `portolan dnssec`.
#[derive(Debug, Subcommand)]
pub(super) enum DnssecAction {
    /// Print the DS records to add to the parent zone
    Ds {
        /// Name of the signed zone
        zone: String,
    },
}

/// Runs `portolan dnssec`.
pub(super) fn run(options: &ServerOptions, action: &DnssecAction) -> anyhow::Result<()> {
    let DnssecAction::Ds { zone } = action;
    print(&ds(options, zone)?);
    Ok(())
}

/// Returns the DS records of the keys that currently sign the zone's DNSKEY RRset, one per line.
fn ds(options: &ServerOptions, zone: &str) -> anyhow::Result<String> {
    let apex = Name::from_ascii_or_idn(zone)
        .with_context(|| format!("'{zone}' is not a valid zone name"))?;
    let origin = ConfigOrigin::find(options)?;
    let config = origin.load(options.port)?.config;
    let directives = config
        .blocks
        .iter()
        .filter(|block| block.may_have_zone(&apex))
        .filter_map(|block| block.dnssec.as_ref())
        .filter(|dnssec| dnssec.covers(&apex));
    let mut lines = BTreeSet::new();
    for dnssec in directives {
        let mut keys = Vec::new();
        for source in &dnssec.keys {
            keys.push(LoadedDnssecKey::read(source, dnssec)?.key);
        }
        let keys = entry_keys(&apex, &keys, now());
        ensure!(
            !keys.is_empty(),
            "no key of {apex} is active: 'dnssec-settime -p all KEY' shows the activation times \
             of a key"
        );
        lines.extend(keys.iter().map(|key| key.ds_line(&apex)));
    }
    ensure!(
        !lines.is_empty(),
        "{origin} does not sign the zone {apex}: pass the configuration that signs it with --conf"
    );
    Ok(Vec::from_iter(lines).join("\n"))
}
