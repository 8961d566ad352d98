//! The words for guests and nodes.

use portolan_table::{
    HoldReason, HoldWords, LocalSource, SourceDetails, SourceGroupKind, SourceKind,
};

/// A virtual machine. Its group is the first URL of its directive.
pub(crate) static VM: SourceKind = SourceKind {
    word: "proxmox_vm",
    label: "Proxmox VM",
    noun: "VM",
    title: guest_title,
    phrase: |vm| guest_phrase("VM", vm),
    ..MACHINE
};

pub(crate) static CONTAINER: SourceKind = SourceKind {
    word: "proxmox_container",
    label: "Proxmox container",
    noun: "container",
    title: guest_title,
    phrase: |container| guest_phrase("container", container),
    ..MACHINE
};

pub(crate) static NODE: SourceKind = SourceKind {
    word: "proxmox_node",
    label: "Proxmox node",
    noun: "node",
    phrase: |node| with_member(format!("Proxmox node {}", node.name()), node),
    ..MACHINE
};

const MACHINE: SourceKind = SourceKind {
    edit_hint: "Change it in Proxmox",
    is_external: true,
    group: &SourceGroupKind {
        word: "proxmox",
        counted_as: Some("Proxmox cluster"),
        has_connection: true,
        heading: |url| format!("Proxmox at {url}"),
    },
    hold: hold_words,
    ..SourceKind::ITEM
};

fn guest_title(guest: &LocalSource) -> String {
    format!("{} {} ({})", guest.kind.label, guest.name, guest.id)
}

fn guest_phrase(noun: &str, guest: &SourceDetails) -> String {
    let on_node = guest
        .place
        .as_ref()
        .map_or_default(|node| format!(" on {node}"));
    with_member(format!("Proxmox {noun} {}{on_node}", guest.name()), guest)
}

fn with_member(phrase: String, details: &SourceDetails) -> String {
    match &details.host {
        Some(host) => format!("{phrase} (listed by {host})"),
        None => phrase,
    }
}

fn hold_words(reason: HoldReason, host: &str) -> HoldWords {
    let usual = HoldWords::usual(reason, host);
    match reason {
        HoldReason::SourceAway => HoldWords {
            cause: format!(
                "Its state cannot be read from Proxmox, so its last names are held. The status of {host} says why."
            ),
            ..usual
        },
        HoldReason::Removed => HoldWords {
            cause: "It has just stopped or lost its address. Its names are held for a few seconds."
                .to_owned(),
            remedy: "If it should be running, check it in Proxmox.".to_owned(),
        },
        _ => usual,
    }
}
