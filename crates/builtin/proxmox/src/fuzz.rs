//! The check of the fuzz target `proxmox`.

use portolan_source::machines::MachineNaming;
use portolan_table::TableLayerId;

use crate::addresses::{self, MAX_ADDRESSES};
use crate::cards::{GuestConfig, MAX_CARDS};
use crate::items::ItemSettings;
use crate::replies::{self, GuestKind};

/// Reads the input as each kind of reply, and as a line `netN`. Returns whether it is one of those.
///
/// # Panics
///
/// Panics if a result exceeds a limit, or a guest's name leaves its domain.
pub fn check(input: &[u8]) -> bool {
    let naming = MachineNaming::new(Vec::new(), None).expect("the defaults are valid");
    let domains = naming.domains();
    let settings = ItemSettings {
        group: "".into(),
        layer: TableLayerId(0),
        naming,
        exclude_tag: "no-dns".to_owned(),
        has_history: false,
    };
    for guest in replies::resources(input, &settings.exclude_tag)
        .unwrap_or_default()
        .guests
    {
        assert!(!guest.node.contains(['/', '?', '#', ' ']));
        let parents: Vec<_> = settings
            .names_of(&guest)
            .iter()
            .filter_map(|name| name.parent())
            .collect();
        assert_eq!(parents, domains);
    }
    drop(replies::status(input));
    drop(replies::may_see_guests(input));
    drop(replies::cluster_authority(input));

    let line = String::from_utf8_lossy(input);
    let as_card = serde_json::json!({ "data": { "net0": line, "ipconfig0": line, "agent": line } })
        .to_string();
    let card = GuestConfig::read(as_card.as_bytes()).expect("the reply is valid");
    assert!(GuestConfig::read(input).unwrap_or_default().macs.len() <= MAX_CARDS);

    for kind in [GuestKind::Vm, GuestKind::Container] {
        let reported = replies::interfaces(input, kind)
            .ok()
            .flatten()
            .unwrap_or_default();
        let config = GuestConfig {
            macs: reported
                .iter()
                .map(|(mac, _)| *mac)
                .take(MAX_CARDS)
                .collect(),
            ..GuestConfig::default()
        };
        assert!(addresses::of_cards(&reported, &config).len() <= MAX_ADDRESSES);
    }
    !card.macs.is_empty() || replies::data::<serde_json::Value>(input).is_ok()
}

#[cfg(test)]
#[path = "../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_replies_keep_the_limits() {
    mutations::run("proxmox", 5_000, check);
}
