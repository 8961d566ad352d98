//! What `portolan check` finds: a line for people, and the same in JSON for editors.

use std::sync::Arc;

use portolan_config::{ConfigError, Position, Warning};
use portolan_files::zones;
use serde_json::{Value, json};

use crate::load::{LoadError, redact};

/// A mistake, or something doubtful.
#[derive(Debug)]
pub(super) struct Finding {
    /// Whether it keeps the configuration from being used.
    pub(super) is_mistake: bool,
    /// The line that people get.
    pub(super) line: String,
    /// Where it is.
    position: Position,
    /// What it is, without its place.
    message: String,
}

// === impl Finding ===

impl Finding {
    /// Why a configuration cannot be used, and what is doubtful about it besides.
    pub(super) fn all_of(error: &LoadError) -> Vec<Self> {
        match error {
            LoadError::Read { path, .. } => vec![Self {
                is_mistake: true,
                line: error.to_string(),
                position: Position::start_of(path),
                message: error.to_string(),
            }],
            LoadError::Mistakes(errors) => {
                let mistakes = errors.iter().map(Self::from);
                mistakes
                    .chain(errors.warnings().iter().map(Self::from))
                    .collect()
            }
        }
    }

    /// What a zone file has. `asked` is where the file is asked for: what is about no line
    /// of it is told there.
    pub(super) fn in_zone(finding: &zones::Finding, asked: &Position) -> Self {
        let (position, message) = match finding {
            zones::Finding::Mistake(mistake) => {
                let (line, column) = mistake.place.unwrap_or((1, 1));
                let position = Position {
                    file: Arc::clone(&mistake.file),
                    line,
                    column: u32::try_from(column).unwrap_or(u32::MAX),
                };
                (position, mistake.fault.to_string())
            }
            zones::Finding::Warning(warning) => {
                let message = warning.doubt.to_string();
                let Some((file, line)) = warning.place.clone() else {
                    let position = asked.clone();
                    return Self::from(&Warning { position, message });
                };
                let position = Position {
                    file,
                    line,
                    column: 1,
                };
                (position, message)
            }
            zones::Finding::Unreadable(message) => {
                return Self::from(&Warning {
                    position: asked.clone(),
                    message: message.clone(),
                });
            }
        };
        let is_mistake = matches!(finding, zones::Finding::Mistake(_));
        Self {
            is_mistake,
            line: if is_mistake {
                finding.to_string()
            } else {
                format!("Warning: {finding}")
            },
            position,
            message,
        }
    }

    /// As editors get it.
    fn to_json(&self) -> Value {
        json!({
            "file": &*self.position.file,
            "line": self.position.line,
            "column": self.position.column,
            "severity": if self.is_mistake { "error" } else { "warning" },
            "message": redact(&self.message),
        })
    }
}

impl From<&ConfigError> for Finding {
    fn from(error: &ConfigError) -> Self {
        Self {
            is_mistake: true,
            line: error.to_string(),
            position: error.position().clone(),
            message: error.message().to_owned(),
        }
    }
}

impl From<&Warning> for Finding {
    fn from(warning: &Warning) -> Self {
        Self {
            is_mistake: false,
            line: warning.to_string(),
            position: warning.position.clone(),
            message: warning.message.clone(),
        }
    }
}

/// A JSON array with an object on a line for each.
pub(super) fn to_json(findings: &[Finding]) -> String {
    let objects = findings.iter().map(|finding| finding.to_json().to_string());
    let objects = objects.collect::<Vec<_>>().join(",\n ");
    format!("[{objects}]")
}
