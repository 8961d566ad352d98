//! Traefik's `acme.json`: certificates by resolver, each with its key, as base64 of PEM.

use std::io::ErrorKind;
use std::path::Path;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_transport::Identity;
use serde_json::Value;

use crate::Certificate;
use crate::LoadError;
use crate::certificate::Entry;
use crate::files::OpenFiles;

/// The certificates in the file.
pub(crate) fn read(path: &Path, open: &mut OpenFiles) -> Result<Vec<Entry>, LoadError> {
    let text = open.read(path).map_err(|error| match error {
        LoadError::Unreadable(path, error) if error.kind() == ErrorKind::PermissionDenied => {
            LoadError::TraefikClosed(path)
        }
        other => other,
    })?;
    // Traefik begins with an empty file.
    if text.trim_ascii().is_empty() {
        return Ok(Vec::new());
    }
    let resolvers: Value = serde_json::from_slice(&text)
        .map_err(|error| LoadError::NotTraefik(path.to_owned(), error.to_string()))?;
    let mut entries = Vec::new();
    for (resolver, stored) in resolvers.as_object().into_iter().flatten() {
        for stored in stored["Certificates"].as_array().into_iter().flatten() {
            let name = stored["domain"]["main"].as_str().unwrap_or_default();
            let id = format!("{} ({resolver}, {name})", path.display());
            let certificate = certificate(Path::new(&id), stored);
            entries.push(Entry { id, certificate });
        }
    }
    Ok(entries)
}

/// Reads one item of `Certificates`, which errors call `place`.
fn certificate(place: &Path, stored: &Value) -> Result<Certificate, LoadError> {
    let field = |name: &str| {
        let decoded = STANDARD.decode(stored[name].as_str().unwrap_or_default());
        decoded.map_err(|_| {
            LoadError::NotTraefik(PathBuf::from(place), format!("'{name}' is not base64"))
        })
    };
    let files = Identity {
        certificate: place,
        key: place,
    };
    Certificate::parse(files, &field("certificate")?, &field("key")?)
}
