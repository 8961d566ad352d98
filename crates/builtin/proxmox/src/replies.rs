//! Reads the replies of the API.
//!
//! Proxmox does not keep to its schema: numbers come as strings, and fields are missing or null. So each field is
//! read as any [`Value`], and an entry that still makes no sense is skipped.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_clients::MacAddress;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

/// The guests and nodes of `/cluster/resources`, without templates.
#[derive(Debug, Default)]
pub(crate) struct ResourceList {
    pub(crate) guests: Vec<ListedGuest>,
    /// Whether each node is offline.
    pub(crate) nodes: BTreeMap<Arc<str>, bool>,
}

/// A guest in the list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedGuest {
    pub(crate) id: u32,
    pub(crate) kind: GuestKind,
    pub(crate) node: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) status: GuestStatus,
    /// The time since its start. One that is not known counts as long.
    pub(crate) uptime: Duration,
    pub(crate) is_locked: bool,
    pub(crate) is_excluded: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuestKind {
    Vm,
    Container,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuestStatus {
    Running,
    /// It has its addresses, but does nothing at present, as in all further states of QEMU.
    Paused,
    Stopped,
    /// It is new, or its node has sent no state for a while. It then has no name either.
    Unknown,
}

/// The reply of `/cluster/status`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClusterStatus {
    pub(crate) lacks_quorum: bool,
    /// The node that has replied.
    pub(crate) local_node: Option<Arc<str>>,
    pub(crate) addresses: BTreeMap<Arc<str>, IpAddr>,
}

/// The reason why a reply cannot be used. It is displayed as a clause.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidReply {
    #[error("the response is not that of the API of Proxmox VE")]
    Malformed,
    #[error("the response is too large")]
    TooLarge,
    #[error("there are more than {MAX_GUESTS} guests and nodes")]
    TooManyGuests,
}

/// The maximum size of a reply. An object or array takes far more memory than its text.
#[derive(Clone, Copy)]
pub(crate) struct ReplyLimit {
    pub(crate) bytes: usize,
    objects: usize,
}

pub(crate) const MAX_GUESTS: usize = 10_000;

/// The maximum length of the name of a guest or a node.
const MAX_NAME_BYTES: usize = 253;

#[derive(Deserialize)]
struct Reply<T> {
    data: T,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Entry<T> {
    Valid(Box<T>),
    Odd(IgnoredAny),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resource {
    #[serde(rename = "type")]
    kind: Value,
    vmid: Value,
    node: Value,
    name: Value,
    status: Value,
    uptime: Value,
    template: Value,
    lock: Value,
    tags: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StatusEntry {
    #[serde(rename = "type")]
    kind: Value,
    name: Value,
    quorate: Value,
    local: Value,
    ip: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Interface {
    #[serde(rename = "hardware-address")]
    hardware_address: Value,
    hwaddr: Value,
    #[serde(rename = "ip-addresses")]
    addresses: Value,
    inet: Value,
    inet6: Value,
}

#[derive(Deserialize)]
struct AgentReply {
    result: Entry<Vec<Entry<Interface>>>,
}

#[derive(Deserialize)]
struct CertificateEntry {
    filename: String,
    pem: String,
}

/// The addresses that a guest reports, each with the MAC address of its interface.
pub(crate) type ReportedAddresses = Vec<(MacAddress, IpAddr)>;

/// Reads `/cluster/resources`. Guests with `exclude_tag` are marked.
pub(crate) fn resources(body: &[u8], exclude_tag: &str) -> Result<ResourceList, InvalidReply> {
    let mut list = ResourceList::default();
    for resource in valid(limited_data::<Vec<Entry<Resource>>>(
        body,
        ReplyLimit::LIST,
    )?) {
        if resource.kind != "node" {
            list.guests.extend(resource.guest(exclude_tag));
        } else if let Some(node) = node_name(&resource.node) {
            list.nodes.insert(node, resource.status == "offline");
        }
    }
    if list.guests.len() + list.nodes.len() > MAX_GUESTS {
        return Err(InvalidReply::TooManyGuests);
    }
    Ok(list)
}

/// Reads `/cluster/status`. A node that is in no cluster needs no quorum.
pub(crate) fn status(body: &[u8]) -> Result<ClusterStatus, InvalidReply> {
    let mut status = ClusterStatus::default();
    for entry in valid(data::<Vec<Entry<StatusEntry>>>(body)?) {
        if entry.kind == "cluster" {
            status.lacks_quorum = number(&entry.quorate) == Some(0);
        } else if let Some(node) = node_name(&entry.name) {
            if number(&entry.local) == Some(1) {
                status.local_node = Some(Arc::clone(&node));
            }
            status
                .addresses
                .extend(address(&entry.ip).map(|ip| (node, ip)));
        }
    }
    Ok(status)
}

/// Reads `/access/permissions`, and returns whether the token may see any guest. The value of a right says
/// whether it applies below its path.
pub(crate) fn may_see_guests(body: &[u8]) -> Result<bool, InvalidReply> {
    let paths: BTreeMap<String, BTreeMap<String, Value>> = data(body)?;
    Ok(paths.iter().any(
        |(path, rights)| match (path.as_str(), rights.get("VM.Audit")) {
            (_, None) => false,
            ("/" | "/vms", Some(propagates)) => number(propagates) == Some(1),
            (path, Some(_)) => path.starts_with("/vms/") || path.starts_with("/pool"),
        },
    ))
}

/// Reads `/nodes/NODE/certificates/info`, and returns the certificate of the cluster's CA.
pub(crate) fn cluster_authority(body: &[u8]) -> Result<String, InvalidReply> {
    valid(data::<Vec<Entry<CertificateEntry>>>(body)?)
        .find(|entry| entry.filename == "pve-root-ca.pem")
        .map(|entry| entry.pem)
        .ok_or(InvalidReply::Malformed)
}

/// Reads the interfaces of a guest. Returns `None` if a container does not run there, or an agent refuses. Both
/// come with the status 200.
pub(crate) fn interfaces(
    body: &[u8],
    kind: GuestKind,
) -> Result<Option<ReportedAddresses>, InvalidReply> {
    let interfaces: Option<Vec<Entry<Interface>>> = match kind {
        GuestKind::Container => data(body)?,
        GuestKind::Vm => data::<AgentReply>(body)?.result.into_valid(),
    };
    Ok(interfaces.map(|interfaces| {
        valid(interfaces)
            .flat_map(|interface| interface.reported())
            .collect()
    }))
}

/// Reads the field `data` of any reply but the list.
pub(crate) fn data<T: DeserializeOwned>(body: &[u8]) -> Result<T, InvalidReply> {
    limited_data(body, ReplyLimit::OTHER)
}

fn limited_data<T: DeserializeOwned>(body: &[u8], limit: ReplyLimit) -> Result<T, InvalidReply> {
    let objects = body.iter().filter(|octet| matches!(octet, b'{' | b'['));
    if body.len() > limit.bytes || objects.count() > limit.objects {
        return Err(InvalidReply::TooLarge);
    }
    serde_json::from_slice::<Reply<T>>(body)
        .map(|reply| reply.data)
        .map_err(|_| InvalidReply::Malformed)
}

/// Parses an address that may have a prefix length.
pub(crate) fn parse_address(text: &str) -> Option<IpAddr> {
    text.split('/').next()?.parse().ok()
}

impl ReplyLimit {
    /// The limit of the list, which also has an entry for each storage of each node.
    pub(crate) const LIST: Self = Self {
        bytes: 8 << 20,
        objects: 2 * MAX_GUESTS,
    };

    /// The limit of the other replies. A guest decides what its agent says.
    const OTHER: Self = Self {
        bytes: 512 << 10,
        objects: 8_000,
    };
}

impl ClusterStatus {
    /// Returns whether a status is known, and says that the quorum is lost.
    pub(crate) fn denies_quorum(status: Option<&Self>) -> bool {
        status.is_some_and(|status| status.lacks_quorum)
    }
}

impl<T> Entry<T> {
    fn into_valid(self) -> Option<T> {
        match self {
            Self::Valid(value) => Some(*value),
            Self::Odd(_) => None,
        }
    }
}

impl Resource {
    fn guest(&self, exclude_tag: &str) -> Option<ListedGuest> {
        let kind = match self.kind.as_str()? {
            "qemu" => GuestKind::Vm,
            "lxc" => GuestKind::Container,
            _ => return None,
        };
        if number(&self.template) == Some(1) {
            return None;
        }
        let id = u32::try_from(number(&self.vmid)?).ok()?;
        let status = match self.status.as_str() {
            Some("running") => GuestStatus::Running,
            Some("stopped") => GuestStatus::Stopped,
            Some("unknown") | None => GuestStatus::Unknown,
            Some(_) => GuestStatus::Paused,
        };
        let name = text(&self.name)
            .filter(|name| is_guest_name(name))
            .unwrap_or_else(|| kind.default_name(id));
        let tags = text(&self.tags).unwrap_or_default();
        Some(ListedGuest {
            id,
            kind,
            node: node_name(&self.node)?,
            name: name.into(),
            status,
            uptime: number(&self.uptime).map_or(Duration::MAX, Duration::from_secs),
            is_locked: text(&self.lock).is_some_and(|lock| !lock.is_empty()),
            is_excluded: tags
                .split([';', ',', ' '])
                .any(|tag| tag.eq_ignore_ascii_case(exclude_tag)),
        })
    }
}

impl Interface {
    fn reported(&self) -> ReportedAddresses {
        let mac = self.hardware_address.as_str().or(self.hwaddr.as_str());
        let Some(mac) = mac.and_then(MacAddress::parse) else {
            return Vec::new();
        };
        // `inet` has only the last address, which may be a floating one.
        let texts: Vec<_> = match self.addresses.as_array() {
            Some(entries) if !entries.is_empty() => entries
                .iter()
                .filter_map(|entry| entry.get("ip-address"))
                .collect(),
            _ => vec![&self.inet, &self.inet6],
        };
        texts
            .into_iter()
            .filter_map(|text| Some((mac, address(text)?)))
            .collect()
    }
}

impl GuestKind {
    /// Returns its word in paths.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Vm => "qemu",
            Self::Container => "lxc",
        }
    }

    /// Returns what Proxmox calls a guest that has no name.
    fn default_name(self, id: u32) -> String {
        match self {
            Self::Vm => format!("VM {id}"),
            Self::Container => format!("CT{id}"),
        }
    }
}

fn valid<T>(entries: Vec<Entry<T>>) -> impl Iterator<Item = T> {
    entries.into_iter().filter_map(Entry::into_valid)
}

fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

fn address(value: &Value) -> Option<IpAddr> {
    parse_address(value.as_str()?)
}

/// Returns whether a name is safe to show, and can become a label.
fn is_guest_name(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(|octet| matches!(octet, b' '..=b'~'))
}

/// Reads the name of a node, which becomes a part of paths.
fn node_name(value: &Value) -> Option<Arc<str>> {
    let is_allowed = |octet: u8| octet.is_ascii_alphanumeric() || b"-_.".contains(&octet);
    text(value)
        .filter(|name| is_guest_name(name) && name.bytes().all(is_allowed))
        .map(Arc::from)
}
