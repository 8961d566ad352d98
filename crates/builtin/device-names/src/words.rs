//! The words for named devices.

use portolan_table::{SourceDetails, SourceGroupKind, SourceKind};

/// A named device. Its ID has its MAC addresses, which are not shown.
pub static DEVICE: SourceKind = SourceKind {
    word: "device",
    label: "device",
    noun: "device",
    edit_hint: "Change it on the page Clients",
    is_service: false,
    is_external: true,
    group: &SourceGroupKind {
        word: "device-names",
        heading: |_| "Named devices".to_owned(),
        ..SourceGroupKind::CONFIG
    },
    details: |device| SourceDetails {
        name: Some(device.name.to_string()),
        ..SourceDetails::default()
    },
    phrase: |device| match &device.host {
        Some(host) => format!("device {} (listed by {host})", device.name()),
        None => format!("device {}", device.name()),
    },
    ..SourceKind::ITEM
};

/// The name of the only group.
pub(crate) const GROUP: &str = "the named devices";
