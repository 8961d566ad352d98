//! Decides which clients get private names.
//!
//! The clients that may use the forwarder are ours. That is the `forward` directive for the name, or
//! the listener's one for all names. Where there is neither, the local networks are ours.

pub mod setup;

use std::net::IpAddr;
use std::sync::Arc;

use portolan_forward::{
    AllowFrom, AllowedClients, ForwardStanza, NeighborNetworks, client_network,
    is_private_local_name,
};
use portolan_proto::{Class, Name, Qname, Rtype, is_reverse};

use super::routes::ZoneRoutes;
use crate::local::{CnameChainEnd, LocalLookupResult};
use crate::{DnsRequest, RuntimeServerBlock, ViewConditions};

/// The clients that get the private names of a block, apart from those of a forwarder.
#[derive(Clone, Debug)]
pub enum PrivateClients {
    /// The local networks, which count only if there is no forwarder.
    Default(AllowedClients),
    /// The clients in `allow_private`.
    Listed(AllowedClients),
}

/// A listener's server block for the root zone, with its `forward` directive for all names.
#[derive(Debug)]
pub(super) struct RootForwarder {
    view: ViewConditions,
    stanza: Option<Arc<ForwardStanza>>,
}

impl PrivateClients {
    /// Returns the clients of a block that may have an `allow_private` directive.
    pub fn new(listed: Option<&AllowFrom>, neighbors: NeighborNetworks) -> Self {
        let clients = AllowedClients::new(listed, neighbors);
        match listed {
            Some(_) => Self::Listed(clients),
            None => Self::Default(clients),
        }
    }
}

impl Default for PrivateClients {
    fn default() -> Self {
        Self::Default(AllowedClients::default())
    }
}

impl RootForwarder {
    /// Returns those of a listener, in the order in which their views are tried.
    pub(super) fn all(routes: &ZoneRoutes) -> Arc<[Self]> {
        let root = Qname::from(&Name::root());
        routes
            .iter()
            .filter(|(zone, _)| zone.is_root())
            .map(|(_, block)| Self {
                view: block.view().clone(),
                stanza: block
                    .resolver()
                    .and_then(|resolver| resolver.stanza_for(&root))
                    .cloned(),
            })
            .collect()
    }
}

impl RuntimeServerBlock {
    /// Returns whether `request` is for a private name, and comes from a stranger.
    #[inline]
    pub(crate) fn hides_name(&self, request: &DnsRequest<'_>) -> bool {
        let query = request.query;
        self.is_stranger(request)
            && query.qclass == Class::IN
            && self.is_private_name(&query.qname, query.qtype)
            && !self.is_from_secondary(request)
    }

    /// Returns whether `found` has PTR records that a stranger must not get, although the address is
    /// public: those of containers, and those that lead to a private name.
    #[inline]
    pub(crate) fn hides_pointers(
        &self,
        request: &DnsRequest<'_>,
        found: &LocalLookupResult<'_>,
    ) -> bool {
        let LocalLookupResult::Known {
            layer,
            end: CnameChainEnd::Answer(set, _),
            ..
        } = found
        else {
            return false;
        };
        if set.rtype() != Rtype::PTR || !self.is_stranger(request) {
            return false;
        }
        let is_private_target = |rdata| {
            Name::from_wire(rdata).is_ok_and(|name| self.is_private_name(&(&name).into(), Rtype::A))
        };
        // The PTR records of services list everything that runs on the host.
        layer.source.kind.has(|traits| traits.names_services) || set.rdata().any(is_private_target)
    }

    /// Returns whether [`Self::hides_name`] or [`Self::hides_pointers`] may apply.
    /// Without the `request`, a client that only a view can admit counts as a stranger.
    #[inline]
    pub(crate) fn may_hide(
        &self,
        qname: &Qname,
        qtype: Rtype,
        client: IpAddr,
        request: Option<&DnsRequest<'_>>,
    ) -> bool {
        if self.is_own_client(qname, client, request) {
            return false;
        }
        let may_have_pointers = is_reverse(qname.as_wire()) && !self.local().is_empty();
        may_have_pointers || self.is_private_name(qname, qtype)
    }

    /// Returns the line that gives `client` the private names, and changes nothing for other clients.
    pub(crate) fn allow_private_line(&self, client: IpAddr) -> String {
        let network = client_network(client);
        let has_forwarder = self.resolver().is_some() || self.forwarder_for_all_names().is_some();
        match self.private_clients() {
            PrivateClients::Default(_) if !has_forwarder => {
                format!("allow_private local {network}")
            }
            _ => format!("allow_private {network}"),
        }
    }

    /// Returns the listener's first `forward` directive for all names, whatever its view.
    pub(super) fn forwarder_for_all_names(&self) -> Option<&ForwardStanza> {
        self.root_forwarders()
            .iter()
            .find_map(|root| root.stanza.as_deref())
    }

    #[inline]
    fn is_stranger(&self, request: &DnsRequest<'_>) -> bool {
        !self.is_own_client(&request.query.qname, request.client.ip(), Some(request))
    }

    #[inline]
    fn is_own_client(
        &self,
        qname: &Qname,
        client: IpAddr,
        request: Option<&DnsRequest<'_>>,
    ) -> bool {
        let mut for_all_names = None;
        for root in self.root_forwarders() {
            if !root.view.matches_all() {
                let Some(request) = request else {
                    return false;
                };
                if !root.view.matches(request) {
                    continue;
                }
            }
            for_all_names = root.stanza.as_ref();
            break;
        }
        if for_all_names.is_some_and(|stanza| stanza.allows(client)) {
            return true;
        }

        let for_name = self.resolver().and_then(|it| it.stanza_for(qname));
        if for_name.is_some_and(|stanza| stanza.allows(client)) {
            return true;
        }
        match self.private_clients() {
            PrivateClients::Listed(clients) => clients.contains(client),
            PrivateClients::Default(local) => {
                for_all_names.is_none() && for_name.is_none() && local.contains(client)
            }
        }
    }

    fn is_private_name(&self, qname: &Qname, qtype: Rtype) -> bool {
        is_private_local_name(self.resolver(), qname, qtype)
    }

    /// Returns whether a client that may transfer a zone asks for its serial (RFC 1034 §4.3.5).
    fn is_from_secondary(&self, request: &DnsRequest<'_>) -> bool {
        let query = request.query;
        let Some(transfers) = &self.parts.transfers else {
            return false;
        };
        query.qtype == Rtype::SOA
            && (transfers.is_allowed)(&query.qname.to_name(), request.client.ip(), None)
    }
}
