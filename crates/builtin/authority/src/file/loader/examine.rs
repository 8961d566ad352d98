//! Reads zone files once to report their errors and warnings. Blocks.

use std::fmt;

use portolan_file_watch::paths;
use portolan_file_watch::paths::PathListing;
use portolan_zone::{ParseError, ZoneWarning};

use super::ZoneFileConfig;
use super::read::read;

/// An error or warning from checking zone files.
#[derive(Debug)]
pub enum ZoneFileDiagnostic {
    /// An error that causes a file to be rejected.
    Error(ParseError),
    /// A warning about a skipped or corrected record.
    Warning(ZoneWarning),
    /// A file or a directory that cannot be read.
    Unreadable(String),
}

/// Reads all zone files of a directive, and returns their errors and warnings.
pub(crate) fn examine(config: &ZoneFileConfig) -> Vec<ZoneFileDiagnostic> {
    let target = config.target();
    let found = match paths::list(&config.path, &target.selection) {
        PathListing::Files { found, .. } => found,
        PathListing::Missing => {
            let location = match std::env::current_dir() {
                Ok(directory) if !config.path.starts_with('/') => {
                    format!(" (looked for in {})", directory.display())
                }
                _ => String::new(),
            };
            let message = format!("{}: {}{location}", target.missing, config.path);
            return vec![ZoneFileDiagnostic::Unreadable(message)];
        }
        PathListing::Unreadable(error) => {
            return vec![ZoneFileDiagnostic::Unreadable(format!(
                "{}: {error}",
                config.path
            ))];
        }
    };
    let mut findings = Vec::new();
    for file in found {
        for apex in config.zones_of(&file.path) {
            let Some(reading) = read(&apex, &file.path, None, |_| None) else {
                let message = format!("{}: it cannot be read", file.path);
                findings.push(ZoneFileDiagnostic::Unreadable(message));
                continue;
            };
            match reading.result {
                Ok((loaded, _)) => {
                    findings.extend(loaded.warnings.into_iter().map(ZoneFileDiagnostic::Warning));
                }
                Err(error) => findings.push(ZoneFileDiagnostic::Error(error)),
            }
        }
    }
    findings
}

impl fmt::Display for ZoneFileDiagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error(error) => error.fmt(f),
            Self::Warning(warning) => warning.fmt(f),
            Self::Unreadable(message) => f.write_str(message),
        }
    }
}
