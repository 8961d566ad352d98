//! `portolan check`: validates a configuration without serving it.

use std::fmt::Write as _;
use std::process::ExitCode;

use portolan_config::{LoadedConfig, ValidatedConfig};
use portolan_daemon::{
    ConfigCheckFinding, ConfigLoadError, ConfigOrigin, ServerOptions, WOULD_NOT_START, block_key,
    check, redact,
};
use serde_json::{Value, json};

use crate::terminal::{print, print_error};

/// The arguments of `portolan check`.
#[derive(Debug, clap::Args)]
pub(super) struct CheckConfigArgs {
    /// Corefile, or TOML if the name ends in `.toml` [default: the file that `serve` loads]
    file: Option<String>,
    /// Print errors and warnings as JSON, for editors
    #[arg(long)]
    json: bool,
}

/// Checks `file`, or by default the configuration that would be served. Prints the warnings and the
/// order of stages, or all errors. With `json`, prints the findings as JSON.
pub(super) fn run(options: &ServerOptions, args: &CheckConfigArgs) -> ExitCode {
    let origin = match &args.file {
        Some(file) => Ok(ConfigOrigin::from_path(file)),
        None => ConfigOrigin::find(options),
    };
    let loaded = origin.and_then(|origin| Ok((origin.load(options.port)?, origin)));
    let findings = match &loaded {
        Ok((loaded, _)) => check(loaded),
        Err(error) => ConfigCheckFinding::from_load_error(error),
    };
    let is_valid = !findings.iter().any(|finding| finding.is_error);
    if args.json {
        print(&to_json(&findings));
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
    loaded: &Result<(LoadedConfig, ConfigOrigin), ConfigLoadError>,
    findings: &[ConfigCheckFinding],
    is_valid: bool,
) {
    match loaded {
        Ok((loaded, origin)) => {
            for finding in findings {
                print_error(&finding.line);
            }
            if is_valid {
                let is_refused = findings.iter().any(|it| it.line.contains(WOULD_NOT_START));
                print(&if is_refused {
                    format!("{origin}: valid, but {WOULD_NOT_START}")
                } else {
                    format!("{origin}: valid")
                });
                print(redact(&format_stages(&loaded.config)).trim_end());
            }
        }
        Err(error) => print_error(&error.to_string()),
    }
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
                    .map(|zone| block_key(key.scheme, zone, key.port))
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

/// Formats findings as a JSON array with one object per line.
fn to_json(findings: &[ConfigCheckFinding]) -> String {
    let objects = findings
        .iter()
        .map(|finding| to_json_object(finding).to_string())
        .collect::<Vec<_>>()
        .join(",\n ");
    format!("[{objects}]")
}

/// Returns a finding as a JSON object for editors.
fn to_json_object(finding: &ConfigCheckFinding) -> Value {
    json!({
        "file": &*finding.position.file,
        "line": finding.position.line,
        "column": finding.position.column,
        "severity": if finding.is_error { "error" } else { "warning" },
        "message": redact(&finding.message),
    })
}
