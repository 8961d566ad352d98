//! The guests of a fake Proxmox cluster, and the replies that describe one guest.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

use super::FIRST_NODE;

/// A container or virtual machine with one configured network card.
///
/// Besides that card it reports a loopback interface, `docker0` and a tunnel.
#[derive(Clone, Debug)]
#[must_use]
pub struct FakeGuest {
    pub(super) id: u32,
    pub(super) kind: GuestKind,
    pub(super) node: String,
    pub(super) status: String,
    uptime: Duration,
    pub(super) agent: FakeAgent,
    name: String,
    tags: Option<String>,
    lock: Option<String>,
    is_lock_listed: bool,
    is_template: bool,
    mac: String,
    addresses: Vec<String>,
    static_address: Option<String>,
    settings: BTreeMap<String, String>,
}

/// The behavior of a virtual machine's agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FakeAgent {
    /// The agent answers as it does on Linux.
    Linux,
    /// The agent answers as it does on Windows, with zone indexes and negative prefix lengths.
    Windows,
    /// The agent is enabled but does not answer.
    Silent,
    /// The agent refuses the command, which gives an error with status 200.
    Refusing,
    /// The configuration has `agent: 0`.
    Disabled,
    /// The configuration has no `agent` line.
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GuestKind {
    Container,
    Vm,
}

impl GuestKind {
    /// Returns the word for this kind in paths and in the list.
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Container => "lxc",
            Self::Vm => "qemu",
        }
    }
}

impl FakeGuest {
    /// Creates a running container on the first node, without an address.
    pub fn container(id: u32, name: &str) -> Self {
        Self::new(GuestKind::Container, id, name)
    }

    /// Creates a running virtual machine on the first node, with an agent but without an address.
    pub fn vm(id: u32, name: &str) -> Self {
        Self::new(GuestKind::Vm, id, name)
    }

    fn new(kind: GuestKind, id: u32, name: &str) -> Self {
        let [_, high, middle, low] = id.to_be_bytes();
        Self {
            id,
            kind,
            node: FIRST_NODE.to_owned(),
            status: "running".to_owned(),
            uptime: Duration::from_secs(90),
            agent: FakeAgent::Linux,
            name: name.to_owned(),
            tags: None,
            lock: None,
            is_lock_listed: false,
            is_template: false,
            mac: format!("bc:24:11:{high:02x}:{middle:02x}:{low:02x}"),
            addresses: Vec::new(),
            static_address: None,
            settings: BTreeMap::new(),
        }
    }

    /// Adds an IPv4 or IPv6 address that the guest reports on its card.
    pub fn address(mut self, address: &str) -> Self {
        self.addresses.push(address.to_owned());
        self
    }

    /// Puts an IPv4 address into the configuration, instead of `dhcp`.
    pub fn static_address(mut self, address: &str) -> Self {
        self.static_address = Some(address.to_owned());
        self
    }

    /// Sets the MAC address of the card. The default is `bc:24:11` followed by the VMID.
    pub fn mac(mut self, mac: &str) -> Self {
        self.mac = mac.to_lowercase();
        self
    }

    /// Puts the guest on another node.
    pub fn node(mut self, node: &str) -> Self {
        node.clone_into(&mut self.node);
        self
    }

    /// Sets the status, such as `stopped` or `paused`. An `unknown` guest is listed without a name.
    pub fn status(mut self, status: &str) -> Self {
        status.clone_into(&mut self.status);
        self
    }

    /// Sets the time since its start, which does not advance. By default, it is still booting.
    pub fn uptime(mut self, uptime: Duration) -> Self {
        self.uptime = uptime;
        self
    }

    /// Sets the tags, as one string with semicolons.
    pub fn tags(mut self, tags: &str) -> Self {
        self.tags = Some(tags.to_owned());
        self
    }

    /// Locks the guest for an operation such as `backup`.
    pub fn lock(mut self, operation: &str) -> Self {
        self.is_lock_listed = true;
        self.unlisted_lock(operation)
    }

    /// Locks the guest so recently that only its configuration shows the lock, and not the list.
    pub fn unlisted_lock(mut self, operation: &str) -> Self {
        self.lock = Some(operation.to_owned());
        self
    }

    /// Makes the guest a template, which is always stopped.
    pub fn template(mut self) -> Self {
        self.is_template = true;
        self.status("stopped")
    }

    /// Sets the behavior of a virtual machine's agent.
    pub fn agent(mut self, agent: FakeAgent) -> Self {
        self.agent = agent;
        self
    }

    /// Adds or replaces a line of the configuration, such as `net1`.
    pub fn setting(mut self, key: &str, value: &str) -> Self {
        self.settings.insert(key.to_owned(), value.to_owned());
        self
    }

    pub(super) fn is_running(&self) -> bool {
        self.status != "stopped"
    }

    /// Returns the guest's entry in the list. Without statistics from its node, it has no name.
    pub(super) fn resource(&self, has_statistics: bool) -> Value {
        let kind = self.kind.word();
        let mut entry = json!({
            "id": format!("{kind}/{}", self.id),
            "type": kind,
            "vmid": self.id,
            "node": self.node,
            "status": "unknown",
        });
        if let Some(tags) = &self.tags {
            set(&mut entry, "tags", tags.as_str());
        }
        if let Some(lock) = &self.lock
            && self.is_lock_listed
        {
            set(&mut entry, "lock", lock.as_str());
        }
        if !has_statistics || self.status == "unknown" {
            return entry;
        }
        set(&mut entry, "name", self.name.as_str());
        set(&mut entry, "status", self.status.as_str());
        set(&mut entry, "template", u8::from(self.is_template));
        let uptime = if self.is_running() {
            self.uptime.as_secs()
        } else {
            0
        };
        set(&mut entry, "uptime", uptime);
        set(&mut entry, "cpu", 0.015);
        set(&mut entry, "maxcpu", 4);
        for counter in ["mem", "maxmem", "disk", "maxdisk"] {
            set(&mut entry, counter, 4_294_967_296_u64);
        }
        for counter in ["diskread", "diskwrite", "netin", "netout"] {
            set(&mut entry, counter, 1_048_576);
        }
        entry
    }

    /// Returns the configuration. The pending one has a MAC address that is not in use yet.
    pub(super) fn config(&self, is_current: bool) -> Value {
        let mac = if is_current {
            self.mac.to_uppercase()
        } else {
            "BC:24:11:FF:FF:FF".to_owned()
        };
        let ip = match &self.static_address {
            Some(address) => format!("{address}/24"),
            None => "dhcp".to_owned(),
        };
        let mut config = match self.kind {
            GuestKind::Container => json!({
                "hostname": self.name,
                "memory": 1024,
                "description": "Notes\n\nnet0: not a card\n",
                "lxc": [["lxc.apparmor.profile", "unconfined"]],
                "net0": format!("name=eth0,bridge=vmbr0,hwaddr={mac},ip={ip},ip6=auto,type=veth"),
            }),
            GuestKind::Vm => json!({
                "name": self.name,
                "memory": "4096",
                "net0": format!("virtio={mac},bridge=vmbr0,firewall=1"),
            }),
        };
        set(&mut config, "cores", 4);
        set(&mut config, "digest", format!("{:040x}", self.id));
        if self.kind == GuestKind::Vm {
            if self.static_address.is_some() {
                set(&mut config, "ipconfig0", format!("ip={ip}"));
            }
            match self.agent {
                FakeAgent::Absent => {}
                FakeAgent::Disabled => set(&mut config, "agent", "0"),
                FakeAgent::Linux | FakeAgent::Refusing => set(&mut config, "agent", "1"),
                FakeAgent::Windows | FakeAgent::Silent => {
                    set(&mut config, "agent", "enabled=1,type=virtio");
                }
            }
        }
        if let Some(lock) = &self.lock {
            set(&mut config, "lock", lock.as_str());
        }
        for (key, value) in &self.settings {
            set(&mut config, key, value.as_str());
        }
        config
    }

    /// Returns the interfaces in the form of a container, whose prefix lengths are strings.
    pub(super) fn container_interfaces(&self) -> Value {
        let mut interfaces = Vec::new();
        for (name, mac, addresses) in self.interfaces() {
            let mut interface = json!({ "name": name, "hwaddr": mac, "hardware-address": mac });
            let mut list = Vec::new();
            for address in addresses {
                let (family, prefix) = if address.contains(':') {
                    ("inet6", "64")
                } else {
                    ("inet", "24")
                };
                // This field has only the last address of its family.
                set(&mut interface, family, format!("{address}/{prefix}"));
                list.push(address_entry(address, family, prefix));
            }
            set(&mut interface, "ip-addresses", list);
            interfaces.push(interface);
        }
        interfaces.into()
    }

    /// Returns the interfaces in the form of an agent, whose prefix lengths are numbers.
    pub(super) fn agent_interfaces(&self) -> Value {
        let is_windows = self.agent == FakeAgent::Windows;
        let mut interfaces =
            vec![json!({ "name": "spare", "hardware-address": "02:00:5e:10:00:09" })];
        for (name, mac, addresses) in self.interfaces() {
            let list: Vec<_> = addresses
                .into_iter()
                .map(|address| agent_address(address, is_windows))
                .collect();
            let mut interface = json!({ "name": name, "ip-addresses": list });
            if let Some(mac) = mac
                && !(is_windows && name == "lo")
            {
                set(&mut interface, "hardware-address", mac);
            }
            interfaces.push(interface);
        }
        interfaces.into()
    }

    /// Returns the name, the MAC address and the addresses of each interface.
    fn interfaces(&self) -> [(&str, Option<&str>, Vec<&str>); 4] {
        let mut addresses: Vec<_> = self.addresses.iter().map(String::as_str).collect();
        addresses.push("fe80::1:2");
        [
            ("lo", Some("00:00:00:00:00:00"), vec!["127.0.0.1", "::1"]),
            ("docker0", Some("02:42:ac:11:00:01"), vec!["172.17.0.1"]),
            ("eth0", Some(&self.mac), addresses),
            ("tailscale0", None, vec!["100.64.0.9"]),
        ]
    }
}

fn agent_address(address: &str, is_windows: bool) -> Value {
    if is_windows && address.starts_with("fe80:") {
        address_entry(&format!("{address}%7"), "ipv6", -1)
    } else if address.contains(':') {
        address_entry(address, "ipv6", 64)
    } else {
        address_entry(address, "ipv4", 24)
    }
}

fn address_entry(address: &str, family: &str, prefix: impl Into<Value>) -> Value {
    json!({ "ip-address": address, "ip-address-type": family, "prefix": prefix.into() })
}

fn set(object: &mut Value, key: &str, value: impl Into<Value>) {
    if let Some(fields) = object.as_object_mut() {
        fields.insert(key.to_owned(), value.into());
    }
}
