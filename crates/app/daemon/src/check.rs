//! Finds what would go wrong with a configuration, without serving it.
//!
//! A failure that depends only on the environment is a warning, because the check often runs in a
//! different environment than the service.

mod certificates;
mod finding;

use std::collections::BTreeSet;

use anyhow::Context as _;
use portolan_authority::{dnssec, file};
use portolan_config::{
    ConfigWarning, LoadedConfig, ServerBlock, ServerBlockScheme, SourcePosition, ValidatedConfig,
};
use portolan_forward::{ForwardConfig, UpstreamConfig};
use portolan_server::bind;

pub use self::finding::ConfigCheckFinding;
use crate::bindings;
use crate::generation::memory;

/// The message for a configuration that is invalid only in this environment.
pub const WOULD_NOT_START: &str = "the server would not start here";

/// Returns the warnings and zone file errors for a configuration that loaded successfully.
pub fn check(loaded: &LoadedConfig) -> Vec<ConfigCheckFinding> {
    let mut findings: Vec<ConfigCheckFinding> = loaded
        .warnings
        .iter()
        .map(ConfigCheckFinding::from)
        .collect();
    let refused = startup_errors(&loaded.config);
    findings.extend(refused.into_iter().map(|(position, error)| {
        let message = format!("{WOULD_NOT_START}: {error:#}");
        ConfigCheckFinding::from(&ConfigWarning { position, message })
    }));

    // Several zones may share a file, so report each finding only once.
    let mut reported = BTreeSet::new();
    for block in &loaded.config.blocks {
        findings.extend(block_warnings(block).iter().map(ConfigCheckFinding::from));

        let key_findings = dnssec::check(block.dnssec.as_ref(), &block.file)
            .into_iter()
            .map(|finding| (finding, &block.position));
        for (finding, directive_position) in file::check(&block.file, &block.auto)
            .into_iter()
            .chain(key_findings)
        {
            let finding = ConfigCheckFinding::from_zone_finding(&finding, directive_position);
            if reported.insert(finding.line.clone()) {
                findings.push(finding);
            }
        }
    }
    findings
}

/// Returns the warnings about the addresses, upstreams, plugins and certificates of a block.
fn block_warnings(block: &ServerBlock) -> Vec<ConfigWarning> {
    let mut warnings = Vec::new();
    if let Some(bind) = block.bind.first() {
        warnings.extend(warnings_at(&bind.position, bindings::warnings(&block.bind)));
    }
    for forward in &block.forward {
        warnings.extend(warnings_at(
            &forward.position,
            unreadable_upstreams(forward),
        ));
    }
    warnings.extend(block.plugins.check());
    warnings.extend(unchangeable_zones(block));
    if let Some(tls) = &block.tls {
        warnings.extend(warnings_at(&tls.position, certificates::warnings(tls)));
    }
    warnings
}

fn warnings_at(
    position: &SourcePosition,
    messages: impl IntoIterator<Item = String>,
) -> impl Iterator<Item = ConfigWarning> {
    messages.into_iter().map(|message| ConfigWarning {
        position: position.clone(),
        message,
    })
}

/// Warns of plugins that add records to a zone that was signed elsewhere.
fn unchangeable_zones(block: &ServerBlock) -> Vec<ConfigWarning> {
    let mut warnings = Vec::new();
    for plugin in block
        .plugins
        .iter()
        .filter(|plugin| plugin.effects.provides_zones)
    {
        for apex in plugin.effects.zones {
            let mut files = block.file.iter().filter(|file| file.zones.contains(apex));
            if files.any(|file| dnssec::is_presigned(file, apex)) {
                let message = format!(
                    "the zone {apex} was signed elsewhere, so {} cannot add records to it: serve \
                     the unsigned file, and sign it with 'dnssec'",
                    plugin.name
                );
                let position = plugin.position.clone();
                warnings.push(ConfigWarning { position, message });
            }
        }
    }
    warnings
}

/// Returns the errors that would prevent the server from starting in this environment, each with
/// the position of its directive.
fn startup_errors(config: &ValidatedConfig) -> Vec<(SourcePosition, anyhow::Error)> {
    let mut refused = Vec::new();
    if let Err((position, error)) = memory::ensure_room_at_start(config) {
        refused.push((position.clone(), error.into()));
    }
    for block in &config.blocks {
        // This fails if `except` leaves no address.
        if let Some(first) = block.bind.first()
            && let Err(error) = bind::listeners(&block.bind, ServerBlockScheme::Dns, 0)
        {
            refused.push((first.position.clone(), error.into()));
        }
        for source in block.enabled_sources() {
            if let Err(error) = source.check() {
                refused.push((source.position().clone(), error));
            }
        }
        for forward in &block.forward {
            if let Err(error) = check_forward(forward) {
                refused.push((forward.position.clone(), error));
            }
        }
    }
    refused
}

/// Returns a warning for each `resolv.conf` file of `forward` that cannot be opened.
fn unreadable_upstreams(forward: &ForwardConfig) -> impl Iterator<Item = String> {
    forward.upstreams.iter().filter_map(|upstream| {
        let UpstreamConfig::File(path) = upstream else {
            return None;
        };
        let error = portolan_text::file::open(path).err()?;
        Some(format!(
            "the server would wait for upstreams: {}: {error}",
            path.display()
        ))
    })
}

/// Checks that the interfaces of a `forward` directive exist and its TLS files can be opened.
fn check_forward(forward: &ForwardConfig) -> anyhow::Result<()> {
    for upstream in &forward.upstreams {
        if let UpstreamConfig::Scoped { interface, .. } = upstream {
            portolan_forward::interface_index(interface)?;
        }
    }
    let files = &forward.tls;
    let identity = files.identity.iter().flat_map(|(cert, key)| [cert, key]);
    for path in identity.chain(&files.authority) {
        portolan_text::file::open(path).with_context(|| format!("tls: {}", path.display()))?;
    }
    Ok(())
}
