//! Reads the configuration of a guest: its network cards, its agent and its lock.

use std::collections::BTreeMap;
use std::net::IpAddr;

use portolan_clients::MacAddress;
use serde_json::Value;

use crate::replies::{InvalidReply, data, parse_address};

/// The part of a guest's configuration that decides its addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GuestConfig {
    /// The MAC addresses of the cards that are connected.
    pub(crate) macs: Vec<MacAddress>,
    /// The static addresses of those cards.
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) has_agent: bool,
    pub(crate) is_locked: bool,
}

/// The number of cards that a guest can have in Proxmox.
pub(crate) const MAX_CARDS: usize = 32;

/// The maximum number of options that are read from one line.
const MAX_OPTIONS: usize = 64;

impl GuestConfig {
    /// Reads the reply to `config?current=1`. Without that parameter, it would have cards that are not in use yet.
    pub(crate) fn read(body: &[u8]) -> Result<Self, InvalidReply> {
        let lines: BTreeMap<String, Value> = data(body)?;
        let line = |key: &str| lines.get(key).and_then(Value::as_str).unwrap_or_default();
        let mut config = Self {
            has_agent: lines
                .get("agent")
                .is_some_and(|agent| *agent == 1 || is_enabled(line("agent"))),
            is_locked: !line("lock").is_empty(),
            ..Self::default()
        };
        for number in 0..MAX_CARDS {
            config.add_card(
                line(&format!("net{number}")),
                line(&format!("ipconfig{number}")),
            );
        }
        Ok(config)
    }

    /// Adds the card of a line `netN`. A VM has its static addresses in the line `ipconfigN`, for cloud-init.
    fn add_card(&mut self, card: &str, cloud_init: &str) {
        if options(card).any(|(key, value)| key == "link_down" && is_true(value)) {
            return;
        }
        // The key is `hwaddr` for a container, and the model of the card for a VM.
        let Some(mac) = options(card).find_map(|(_, value)| MacAddress::parse(value)) else {
            return;
        };
        self.macs.push(mac);
        let addresses = options(card)
            .chain(options(cloud_init))
            .filter(|(key, _)| matches!(*key, "ip" | "ip6"))
            .filter_map(|(_, value)| parse_address(value));
        self.addresses.extend(addresses);
    }
}

/// Iterates over the keys and values of a line such as `1,type=virtio`. A value that stands alone has an empty key.
fn options(line: &str) -> impl Iterator<Item = (&str, &str)> {
    line.split(',')
        .take(MAX_OPTIONS)
        .map(|option| option.split_once('=').unwrap_or(("", option)))
}

fn is_enabled(line: &str) -> bool {
    options(line).any(|(key, value)| matches!(key, "" | "enabled") && is_true(value))
}

fn is_true(value: &str) -> bool {
    matches!(value, "1" | "on" | "yes" | "true")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_cards_of_containers_and_vms_are_read_unless_they_are_disconnected() {
        let config = read(&json!({
            "net0": "name=eth0,bridge=vmbr0,gw=10.0.0.1,hwaddr=02:00:00:00:00:0A,ip=10.0.0.5/24,ip6=auto",
            "net1": "e1000e=02:00:00:00:00:0B,bridge=vmbr1",
            "ipconfig1": "ip=dhcp,ip6=fd00::5/64,gw6=fd00::1",
            "net2": "virtio=02:00:00:00:00:0C,link_down=1",
            "ipconfig2": "ip=10.0.2.5/24",
            "ipconfig3": "ip=10.0.3.5/24",
            "net4": 7,
            "lxc": [["lxc.cap.drop", ""]],
        }));
        assert_eq!(
            config.macs,
            [10, 11].map(|last| MacAddress([2, 0, 0, 0, 0, last]))
        );
        assert_eq!(
            config.addresses,
            ["10.0.0.5", "fd00::5"].map(|text| parse_address(text).unwrap())
        );
    }

    #[test]
    fn the_agent_is_enabled_in_several_spellings() {
        for (agent, has_agent) in [
            (json!("1"), true),
            (json!(1), true),
            (json!("1,type=isa"), true),
            (json!("fstrim_cloned_disks=0,enabled=1"), true),
            (json!("0,fstrim_cloned_disks=1"), false),
            (json!("enabled=0"), false),
        ] {
            assert_eq!(
                read(&json!({ "agent": agent })).has_agent,
                has_agent,
                "{agent}"
            );
        }
    }

    fn read(lines: &Value) -> GuestConfig {
        GuestConfig::read(json!({ "data": lines }).to_string().as_bytes()).unwrap()
    }
}
