//! Turns the guests and nodes into items, each with its addresses or the reason why it has none.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_proto::Name;
use portolan_source::machines::{Machine, MachineNaming, NoAddress};
use portolan_source::{Item, ItemList};
use portolan_table::{
    AddressOrigin, ItemFacts, ItemLink, ItemPlace, ItemState, LoadState, LocalSource, PageUrl,
    TableLayerId,
};

use crate::addresses;
use crate::cluster::{Cluster, Guest, NodeAbsence};
use crate::guest::VisitOutcome;
use crate::replies::{GuestKind, GuestStatus, ListedGuest};
use crate::words::{CONTAINER, NODE, VM};

/// The settings with which a cluster becomes items.
#[derive(Debug)]
pub(crate) struct ItemSettings {
    /// The first URL, which stands for the cluster.
    pub(crate) group: Arc<str>,
    pub(crate) layer: TableLayerId,
    pub(crate) naming: MachineNaming,
    pub(crate) exclude_tag: String,
    /// Whether the inventory knows the names from before the start.
    pub(crate) has_history: bool,
}

/// The remedy for a VM whose agent does not help.
const OTHER_WAYS: &str = "Without its agent, a VM is found by a static address under Cloud-Init, or once it queries \
                          a Portolan host that has the token and is in its network.";

impl ItemSettings {
    /// Returns the items of the nodes, and then those of the guests by their IDs. Their links begin with `url`.
    /// `last_known` returns the item that the inventory would keep for a machine that is in doubt.
    pub(crate) fn list(
        &self,
        cluster: &Cluster,
        url: &str,
        last_known: impl Fn(&LocalSource) -> Option<Item>,
    ) -> ItemList<Vec<Item>> {
        let nodes = cluster
            .nodes
            .keys()
            .map(|node| self.node(cluster, node, url));
        let guests = cluster
            .guests
            .values()
            .map(|guest| self.guest(cluster, guest, url));
        let mut items = self.naming.items(self.layer);
        let item_of = |machine| {
            let item = items.item(machine)?;
            if item.is_in_doubt
                && let Some(kept) = last_known(&item.source)
            {
                items.reserve_names(kept);
            }
            Some(item)
        };
        let items: Vec<_> = nodes.chain(guests).filter_map(item_of).collect();
        let reached = if !cluster.is_visited() {
            LoadState::Partial
        } else if !self.has_history && items.iter().any(|item| item.is_in_doubt) {
            // A publisher must not delete the names that such a machine has at its provider.
            LoadState::Reduced
        } else {
            LoadState::Complete
        };
        ItemList { items, reached }
    }

    /// Returns the identity of a guest's item.
    pub(crate) fn source_of(&self, guest: &ListedGuest) -> LocalSource {
        let kind = match guest.kind {
            GuestKind::Vm => &VM,
            GuestKind::Container => &CONTAINER,
        };
        LocalSource::new(kind, Arc::clone(&self.group), Arc::clone(&guest.name))
            .with_id(guest.id.to_string().into())
    }

    pub(crate) fn names_of(&self, guest: &ListedGuest) -> Vec<Name> {
        self.naming.names(&[
            ("{name}", host_name(&guest.name)),
            ("{node}", &guest.node),
            ("{id}", &guest.id.to_string()),
        ])
    }

    fn node(&self, cluster: &Cluster, node: &Arc<str>, url: &str) -> Machine {
        let source = LocalSource::new(&NODE, Arc::clone(&self.group), Arc::clone(node))
            .with_id(Arc::clone(node))
            .with_facts(facts(node, &format!("{url}/#v1:0:=node%2F{node}")));
        Machine {
            source,
            names: self.naming.names(&[("{name}", node), ("{node}", node)]),
            addresses: node_addresses(cluster, node),
        }
    }

    fn guest(&self, cluster: &Cluster, guest: &Guest, url: &str) -> Machine {
        let listed = &guest.listed;
        let found = self.guest_addresses(cluster, guest);
        let page = format!("{url}/#v1:0:={}%2F{}", listed.kind.word(), listed.id);
        let facts = ItemFacts {
            state: match listed.status {
                GuestStatus::Stopped => ItemState::Stopped,
                _ => ItemState::Running,
            },
            address_origin: found.as_ref().ok().map(|(origin, _)| *origin),
            ..facts(&listed.node, &page)
        };
        Machine {
            source: self.source_of(listed).with_facts(facts),
            names: self.names_of(listed),
            addresses: found.map(|(_, addresses)| addresses),
        }
    }

    fn guest_addresses(
        &self,
        cluster: &Cluster,
        guest: &Guest,
    ) -> Result<(AddressOrigin, Vec<IpAddr>), NoAddress> {
        let listed = &guest.listed;
        if listed.is_excluded {
            let why = format!("it has the tag {}", self.exclude_tag);
            return Err(NoAddress::new(why, "Remove the tag in Proxmox."));
        }
        if listed.status == GuestStatus::Stopped {
            return Err(NoAddress::new("it is stopped", "Start it in Proxmox."));
        }
        if let Some(absence) = cluster.absence_of(&listed.node) {
            return Err(absent_node(&listed.node, absence));
        }
        match &guest.running {
            Some(running) if !guest.is_unknown => running
                .addresses()
                .ok_or_else(|| no_address(&running.outcome)),
            _ => {
                let remedy = format!(
                    "If that lasts, check the service pvestatd on {}.",
                    listed.node
                );
                Err(NoAddress::new("Proxmox does not know its state", remedy).in_doubt())
            }
        }
    }
}

fn node_addresses(cluster: &Cluster, node: &str) -> Result<Vec<IpAddr>, NoAddress> {
    if let Some(absence) = cluster.absence_of(node) {
        return Err(absent_node(node, absence));
    }
    let Some(status) = &cluster.status else {
        let why = "the token may not read the addresses of the nodes";
        return Err(NoAddress::new(why, "Give it the right Sys.Audit on the path /.").in_doubt());
    };
    let addresses = addresses::usable(status.addresses.get(node).copied());
    if addresses.is_empty() {
        let remedy = "Write the node's name and address into its file /etc/hosts.";
        return Err(NoAddress::new("Proxmox does not know its address", remedy).in_doubt());
    }
    Ok(addresses)
}

fn absent_node(node: &str, absence: NodeAbsence) -> NoAddress {
    let why = match absence {
        NodeAbsence::Offline => format!("the node {node} is offline"),
        NodeAbsence::Unreachable => format!("the node {node} does not respond"),
        NodeAbsence::NoQuorum => "the cluster has no quorum".to_owned(),
    };
    NoAddress::new(why, format!("Check {node} and its network.")).in_doubt()
}

fn no_address(outcome: &VisitOutcome) -> NoAddress {
    let of_agent = |why, remedy| NoAddress::new(why, format!("{remedy} {OTHER_WAYS}"));
    match outcome {
        VisitOutcome::Pending => NoAddress::new(
            "it has not been asked for its address yet",
            "Wait a moment.",
        )
        .in_doubt(),
        VisitOutcome::Reported => NoAddress::new(
            "it reports no lasting address on its network cards",
            "Check that it has an IPv4 address on one of the cards that it has in Proxmox.",
        ),
        VisitOutcome::NoAgent => of_agent(
            "it has no guest agent",
            "On Proxmox 9, install qemu-guest-agent in the VM, and enable it under Options.",
        ),
        VisitOutcome::Busy => NoAddress::new(
            "its agent is not asked while it is locked or paused",
            "Wait for its backup or other task to end, or resume it.",
        )
        .in_doubt(),
        VisitOutcome::AgentSilent => of_agent(
            "its guest agent does not answer",
            "Install and start qemu-guest-agent in the VM.",
        ),
        VisitOutcome::AgentRefuses => of_agent(
            "its guest agent refuses to list its addresses",
            "Allow the command guest-network-get-interfaces in the agent's configuration.",
        ),
        VisitOutcome::AgentForbidden => of_agent(
            "the token may not ask its guest agent",
            "On Proxmox 9, give the token the right VM.GuestAgent.Audit. Proxmox 8 has no such right.",
        ),
        VisitOutcome::Failed(cause) => {
            let why = format!("a request about it has failed: {cause}");
            NoAddress::new(why, "Check it in Proxmox. The request is repeated.").in_doubt()
        }
    }
}

fn facts(node: &Arc<str>, page: &str) -> ItemFacts {
    ItemFacts {
        place: Some(ItemPlace {
            name: Arc::clone(node),
            line: None,
        }),
        link: PageUrl::new(page).map(ItemLink::Page),
        ..ItemFacts::default()
    }
}

/// Returns the host name of a guest. Proxmox takes what follows the first dot as its domain.
fn host_name(name: &str) -> &str {
    name.split_once('.').map_or(name, |(first, _)| first)
}
