//! `portolan check`: validates a configuration without serving it.
//!
//! A failure that depends only on the environment is a warning, because the check often runs in a
//! different environment than the service.

mod certificates;
mod finding;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use portolan_config::Bind;
use portolan_config::ConfigWarning;
use portolan_config::ForwardStanza;
use portolan_config::LoadedConfig;
use portolan_config::Located;
use portolan_config::Scheme;
use portolan_config::SourcePosition;
use portolan_config::Upstream;
use portolan_config::ValidatedConfig;
use prometheus::Registry;

use crate::addresses;
use crate::bindings;
use crate::check::finding::CheckFinding;
use crate::cli::ServerOptions;
use crate::dnssec;
use crate::dnstap;
use crate::load::ConfigOrigin;
use crate::load::LoadError;
use crate::load::redact;
use crate::pipeline::check_zones;
use crate::source::SourceDirectives;
use crate::terminal::print;
use crate::terminal::print_error;
use crate::translate;

/// The message for a configuration that is invalid only in this environment.
const WOULD_NOT_START: &str = "the server would not start here";

/// Checks `file`, or by default the configuration that would be served. Prints the warnings and the
/// order of stages, or all errors. With `json`, prints the findings as JSON.
pub(crate) fn check(options: &ServerOptions, file: Option<&str>, json: bool) -> ExitCode {
    let origin = match file {
        Some(file) => Ok(ConfigOrigin::from_path(file)),
        None => ConfigOrigin::find(options),
    };
    let loaded = origin.and_then(|origin| Ok((origin.load(options.port)?, origin)));
    let findings = match &loaded {
        Ok((loaded, _)) => collect_findings(loaded),
        Err(error) => CheckFinding::from_load_error(error),
    };
    let is_valid = !findings.iter().any(|finding| finding.is_error);
    if json {
        print(&finding::to_json(&findings));
    } else {
        print_report(&loaded, &findings, is_valid);
    }
    if is_valid {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Prints the findings as text, followed by the stages if the configuration is valid.
fn print_report(
    loaded: &Result<(LoadedConfig, ConfigOrigin), LoadError>,
    findings: &[CheckFinding],
    is_valid: bool,
) {
    match loaded {
        Ok((loaded, origin)) => {
            for finding in findings {
                print_error(&finding.line);
            }
            if is_valid {
                let is_refused = findings.iter().any(|it| it.line.contains(WOULD_NOT_START));
                print(&match is_refused {
                    true => format!("{origin}: valid, but {WOULD_NOT_START}"),
                    false => format!("{origin}: valid"),
                });
                print(redact(&format_stages(&loaded.config)).trim_end());
            }
        }
        Err(error) => print_error(&error.to_string()),
    }
}

/// Returns the warnings and zone file errors for a configuration that loaded successfully.
fn collect_findings(loaded: &LoadedConfig) -> Vec<CheckFinding> {
    let mut findings: Vec<CheckFinding> = loaded.warnings.iter().map(CheckFinding::from).collect();
    let refused = startup_errors(&loaded.config);
    findings.extend(refused.into_iter().map(|(position, error)| {
        let message = format!("{WOULD_NOT_START}: {error:#}");
        CheckFinding::from(&ConfigWarning { position, message })
    }));
    // Several zones may share a file, so report each finding only once.
    let mut reported = BTreeSet::new();
    for block in &loaded.config.blocks {
        if let Some(bind) = block.bind.first() {
            findings.extend(bindings::warnings(&block.bind).into_iter().map(|message| {
                let position = bind.position.clone();
                CheckFinding::from(&ConfigWarning { position, message })
            }));
        }
        for forward in &block.forward {
            findings.extend(unreadable_upstreams(forward).map(|message| {
                let position = forward.position.clone();
                CheckFinding::from(&ConfigWarning { position, message })
            }));
        }
        if let Some(tls) = &block.tls {
            findings.extend(certificates::warnings(tls).into_iter().map(|message| {
                let position = tls.position.clone();
                CheckFinding::from(&ConfigWarning { position, message })
            }));
        }
        let keys = dnssec::check(block)
            .into_iter()
            .map(|it| (it, &block.position));
        for (finding, directive_position) in check_zones(block).into_iter().chain(keys) {
            let finding = CheckFinding::from_zone_finding(&finding, directive_position);
            if reported.insert(finding.line.clone()) {
                findings.push(finding);
            }
        }
    }
    findings
}

/// Returns the errors that would prevent the server from starting in this environment, each with
/// the position of its directive.
fn startup_errors(config: &ValidatedConfig) -> Vec<(SourcePosition, anyhow::Error)> {
    let directives = SourceDirectives::register(&Registry::new())
        .expect("the metrics of sources have distinct names");
    let mut refused = Vec::new();
    for block in &config.blocks {
        if let Some(first) = block.bind.first()
            && let Err(error) = check_bind(&block.bind)
        {
            refused.push((first.position.clone(), error));
        }
        for tap in &block.dnstap {
            refused.extend(
                dnstap::check(tap)
                    .err()
                    .map(|error| (tap.position.clone(), error)),
            );
        }
        for source in directives.sources(block) {
            if let Err(error) = source.check() {
                refused.push((source.position().clone(), error));
            }
        }
        for forward in &block.forward {
            let read = translate::forward(forward, Default::default()).map(drop);
            if let Err(error) = read.and_then(|()| open_certificates(forward)) {
                refused.push((forward.position.clone(), error));
            }
        }
    }
    refused
}

/// Fails if `except` leaves no address of `bind`.
fn check_bind(bind: &[Located<Bind>]) -> anyhow::Result<()> {
    addresses::listeners(bind, Scheme::Dns, 0).map(drop)
}

/// Returns a warning for each `resolv.conf` file of `forward` that cannot be opened.
fn unreadable_upstreams(forward: &ForwardStanza) -> impl Iterator<Item = String> {
    forward.to.iter().filter_map(|upstream| {
        let Upstream::ResolvConf(path) = upstream else {
            return None;
        };
        let error = portolan_text::file::open(path).err()?;
        Some(format!(
            "the server would wait for upstreams: {}: {error}",
            path.display()
        ))
    })
}

/// Checks that the TLS files of a `forward` directive can be opened.
fn open_certificates(forward: &ForwardStanza) -> anyhow::Result<()> {
    let Some(files) = &forward.tls else {
        return Ok(());
    };
    let identity = files.identity.iter().flat_map(|(cert, key)| [cert, key]);
    for path in identity.chain(&files.authority).map(Path::new) {
        portolan_text::file::open(path).with_context(|| format!("tls: {}", path.display()))?;
    }
    Ok(())
}

/// Formats the stages of each server block in the order in which they run, followed by its other
/// directives.
fn format_stages(config: &ValidatedConfig) -> String {
    let mut text = String::new();
    for block in &config.blocks {
        let keys: Vec<String> = block
            .value
            .keys
            .iter()
            .flat_map(|key| {
                key.value
                    .zones
                    .iter()
                    .map(|zone| addresses::key(key.scheme.as_str(), zone, key.port))
            })
            .collect();
        // Writing to a string does not fail.
        let _ = writeln!(text, "\n{} ({})", keys.join(" "), block.position);
        for (index, stage) in block.value.stages().iter().enumerate() {
            let suffix = if stage.reached {
                ""
            } else {
                "  (never reached)"
            };
            let note = if stage.note.is_empty() { "" } else { "  - " };
            let _ = writeln!(
                text,
                "  {}. {:<18} {}{note}{}{suffix}",
                index + 1,
                stage.name,
                stage.position,
                stage.note,
            );
        }
        let settings = block.value.settings();
        if !settings.is_empty() {
            text.push_str("  Other directives:\n");
        }
        for (name, position) in settings {
            let _ = writeln!(text, "     {name:<18} {position}");
        }
    }
    text
}
