//! The words for Traefik's files.

use portolan_table::{SourceDetails, SourceGroupKind, SourceKind};

/// A file of Traefik's dynamic configuration as a source of rows.
pub(crate) static TRAEFIK_FILE: SourceKind = SourceKind {
    word: "traefik",
    label: "Traefik file",
    noun: "router",
    is_service: true,
    edit_hint: "Edit Traefik's file",
    group: &SourceGroupKind {
        word: "traefik",
        heading: |path| format!("Traefik file {}", file_name(path)),
        ..SourceGroupKind::FILE
    },
    phrase,
    ..SourceKind::FILE
};

fn phrase(details: &SourceDetails) -> String {
    let file = file_name(details.file());
    let place = match &details.router {
        Some(router) => format!("router {router} in {file}"),
        None => file.to_owned(),
    };
    details.with_host(place)
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}
