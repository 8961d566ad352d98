//! The words for Kubernetes objects.

use portolan_table::{SourceDetails, SourceGroupKind, SourceKind};

/// An object as a source of rows. It is called by its kind, namespace and name, as in `Ingress prod/web`, and its
/// group is the context of its cluster.
pub static OBJECT: SourceKind = SourceKind {
    word: "kubernetes",
    label: "Kubernetes object",
    noun: "object",
    is_service: true,
    edit_hint: "Edit the object",
    group: &SourceGroupKind {
        word: "kubernetes",
        counted_as: Some("Kubernetes cluster"),
        has_connection: true,
        heading: |cluster| format!("Kubernetes ({cluster})"),
    },
    title: |object| format!("{} ({})", object.name, object.group),
    details: |object| SourceDetails {
        name: Some(object.name.to_string()),
        host: Some(object.group.to_string()),
        ..SourceDetails::default()
    },
    phrase: |object| format!("{} ({})", object.name(), object.host_phrase()),
    ..SourceKind::FILE
};
