//! The findings of `portolan check`.

use std::sync::Arc;

use portolan_authority::file::ZoneFileDiagnostic;
use portolan_config::{ConfigError, ConfigWarning, SourcePosition};

use crate::load::ConfigLoadError;

/// An error or a warning that `portolan check` reports.
#[derive(Debug)]
pub struct ConfigCheckFinding {
    /// Whether the finding prevents the configuration from being used.
    pub is_error: bool,
    /// The complete line for text output.
    pub line: String,
    /// The place in the configuration or in a zone file.
    pub position: SourcePosition,
    /// The message without its position.
    pub message: String,
}

impl ConfigCheckFinding {
    /// Returns the errors of a configuration that failed to load, followed by its warnings.
    pub fn from_load_error(error: &ConfigLoadError) -> Vec<Self> {
        match error {
            ConfigLoadError::Read { path, .. } => vec![Self {
                is_error: true,
                line: error.to_string(),
                position: SourcePosition::start_of(path),
                message: error.to_string(),
            }],
            ConfigLoadError::Invalid(errors) => errors
                .iter()
                .map(Self::from)
                .chain(errors.warnings().iter().map(Self::from))
                .collect(),
        }
    }

    /// Converts a finding in a zone file. One that has no line of its own is reported at
    /// `directive_position`, where the configuration names the file.
    pub(super) fn from_zone_finding(
        finding: &ZoneFileDiagnostic,
        directive_position: &SourcePosition,
    ) -> Self {
        let (position, message) = match finding {
            ZoneFileDiagnostic::Error(error) => {
                let (line, column) = error.position.unwrap_or((1, 1));
                let position = SourcePosition {
                    file: Arc::clone(&error.file),
                    line,
                    column: u32::try_from(column).unwrap_or(u32::MAX),
                };
                (position, error.kind.to_string())
            }
            ZoneFileDiagnostic::Warning(warning) => {
                let message = warning.kind.to_string();
                let Some((file, line)) = warning.position.clone() else {
                    let position = directive_position.clone();
                    return Self::from(&ConfigWarning { position, message });
                };
                let position = SourcePosition {
                    file,
                    line,
                    column: 1,
                };
                (position, message)
            }
            ZoneFileDiagnostic::Unreadable(message) => {
                return Self::from(&ConfigWarning {
                    position: directive_position.clone(),
                    message: message.clone(),
                });
            }
        };
        let is_error = matches!(finding, ZoneFileDiagnostic::Error(_));
        Self {
            is_error,
            line: if is_error {
                finding.to_string()
            } else {
                format!("Warning: {finding}")
            },
            position,
            message,
        }
    }
}

impl From<&ConfigError> for ConfigCheckFinding {
    fn from(error: &ConfigError) -> Self {
        Self {
            is_error: true,
            line: error.to_string(),
            position: error.position().clone(),
            message: error.message().to_owned(),
        }
    }
}

impl From<&ConfigWarning> for ConfigCheckFinding {
    fn from(warning: &ConfigWarning) -> Self {
        Self {
            is_error: false,
            line: warning.to_string(),
            position: warning.position.clone(),
            message: warning.message.clone(),
        }
    }
}
