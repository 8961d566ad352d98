//! PTR lookups for the addresses of clients, in local records and at upstreams.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use portolan_forward::{ForwardConfig, ForwardContext, QueryOrigin, Question, Resolver};
use portolan_proto::{
    Class, DecodedReply, Flags, Name, Query, Rcode, ResponseWriter, Rtype, Section,
    is_documentation, is_private,
};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult, RuntimeServerBlock, Transport};
use portolan_table::{RecordTable, TableLayerId};

use crate::name::ClientName;
use crate::table::address::{LocalReverseResult, UpstreamReverseResult};

/// The server blocks that may know the reverse names of clients.
pub struct ReverseLookups {
    /// The record table.
    pub table: Arc<RecordTable>,
    /// The blocks whose zones contain reverse names, in file order.
    pub blocks: Vec<ReverseLookupBlock>,
    /// Whether hosts have names of their own, so that other records for their addresses are services.
    pub has_host_names: bool,
    /// The context of the queries to upstreams.
    pub context: ForwardContext,
}

/// The parts of a server block that answer PTR queries.
#[derive(Debug)]
pub struct ReverseLookupBlock {
    /// The running block on one of its listeners.
    pub instance: Arc<RuntimeServerBlock>,
    /// The zones that the block is declared for.
    pub keys: Vec<Name>,
    /// The stages that answer from zones.
    pub zones: Vec<Arc<dyn QueryStage>>,
    /// The resolver of the `forward` directives.
    pub resolver: Option<Resolver>,
    /// The settings of the `forward` directives, in the order of the resolver.
    pub forwards: Vec<ForwardConfig>,
}

/// A PTR query that may be sent.
#[derive(Debug)]
pub(crate) struct UpstreamReverseQuery {
    resolver: Resolver,
    question: Arc<Question>,
}

/// The sender of the simulated queries.
const LOCALHOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

impl ReverseLookups {
    /// Searches the record table and the zones for the name of `address`. `is_host` is whether it is
    /// an address of a member's host, to which the names of its containers point.
    pub(crate) fn local(&self, address: IpAddr, is_host: bool) -> LocalReverseResult {
        if is_host && self.has_host_names {
            return LocalReverseResult::Unknown;
        }
        let reverse = Name::reverse(address);
        let snapshot = self.table.load();
        let mut result = LocalReverseResult::Unknown;
        for block in self.routed_blocks(&reverse) {
            let found = block.instance.local_answer(&snapshot, &reverse, Rtype::PTR);
            if is_host && found.is_some_and(|(layer, _)| block.names_services(layer)) {
                continue;
            }
            // Rules select the client by this name, so it must not depend on the order in a file.
            let target = found.and_then(|(_, records)| records?.rdata().min());
            if let Some(name) = target.and_then(first_label) {
                return LocalReverseResult::Named(name);
            }
            match block.zone_reply(&reverse) {
                Some(reply) => {
                    if let Some((name, _)) = answered_name(&reply) {
                        return LocalReverseResult::Named(name);
                    }
                }
                None if block.private_forward(address, &reverse).is_some() => {
                    result = LocalReverseResult::Forwarded;
                }
                None => {}
            }
        }
        result
    }

    /// Prepares the query for the name of `address`, if an upstream may receive it.
    pub(crate) fn upstream(&self, address: IpAddr) -> Option<UpstreamReverseQuery> {
        let reverse = Name::reverse(address);
        let stanza = self.routed_blocks(&reverse).find_map(|block| {
            let index = block.private_forward(address, &reverse)?;
            block.resolver.as_ref()?.stanzas().get(index)
        })?;
        // The cache may hold the name of the address's previous owner, and with the other stanzas,
        // `next` could pass the query on to a public upstream.
        Some(UpstreamReverseQuery {
            resolver: Resolver::new(None, vec![Arc::clone(stanza)], &self.context),
            question: Arc::new(Question::new(&reverse, Rtype::PTR, Class::IN)),
        })
    }

    fn routed_blocks(&self, reverse: &Name) -> impl Iterator<Item = &ReverseLookupBlock> {
        self.blocks.iter().filter(|block| {
            block.keys.iter().any(|zone| reverse.is_within(zone))
                && block.instance.is_routed(reverse, Rtype::PTR)
        })
    }
}

impl fmt::Debug for ReverseLookups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReverseLookups")
            .field("blocks", &self.blocks.len())
            .finish_non_exhaustive()
    }
}

impl ReverseLookupBlock {
    /// Returns whether the names in `layer` are those of services, and not of their hosts.
    fn names_services(&self, layer: TableLayerId) -> bool {
        self.instance
            .layer_kind(layer)
            .is_some_and(|kind| kind.has(|traits| traits.names_services))
    }

    /// Returns the response of the block's zones, or `None` if they pass the query on.
    fn zone_reply(&self, reverse: &Name) -> Option<DecodedReply> {
        if self.zones.is_empty() {
            return None;
        }
        let question = Question::new(reverse, Rtype::PTR, Class::IN);
        let mut message = Vec::new();
        let flags = Flags::RECURSION_DESIRED;
        ResponseWriter::query(&mut message, 0, flags, question.octets(), None);
        let request = DnsRequest {
            query: &Query::read(&message).ok()?,
            client: LOCALHOST,
            local: LOCALHOST,
            transport: Transport::Udp,
        };
        self.zones
            .iter()
            .map(|stage| stage.answer(&request))
            .find_map(|result| match result {
                QueryStageResult::Reply(reply, _) => Some(reply),
                _ => None,
            })
    }

    /// Returns the index of the `forward` directive for a reverse name, if it sends the name only
    /// to upstreams that are meant to learn who this server's clients are.
    fn private_forward(&self, address: IpAddr, reverse: &Name) -> Option<usize> {
        let resolver = self.resolver.as_ref()?;
        let question = Question::new(reverse, Rtype::PTR, Class::IN);
        if resolver.is_special_use(&question) {
            return None;
        }
        let preview = resolver.preview(&question)?;
        let config = self.forwards.get(preview.stanza)?;
        let mut zones = self.keys.iter().chain(config.zones());
        let is_explicit = config.forward_special_names
            || zones.any(|zone| !zone.is_root() && reverse.is_within(zone));
        // The resolver itself keeps the reverse names of these ranges from public upstreams.
        let is_protected = is_private(address) || is_documentation(address);
        let are_upstreams_local = preview.upstreams.iter().all(|upstream| upstream.is_local);
        (is_explicit || is_protected || are_upstreams_local).then_some(preview.stanza)
    }
}

impl UpstreamReverseQuery {
    pub(crate) async fn send(self) -> UpstreamReverseResult {
        let origin = QueryOrigin {
            client: LOCALHOST,
            local: LOCALHOST.ip(),
        };
        let Ok(answer) = self.resolver.resolve(&self.question, origin).await else {
            return UpstreamReverseResult::Failed;
        };
        let reply = DecodedReply::from_message(&answer.message);
        if !matches!(reply.rcode, Rcode::NOERROR | Rcode::NXDOMAIN) {
            return UpstreamReverseResult::Failed;
        }
        // The TTL of a negative answer is ignored, because the device may get a lease at any time.
        let answer = answered_name(&reply);
        UpstreamReverseResult::Answered {
            name: answer.map(|(name, _)| name),
            ttl: answer.map_or(Duration::ZERO, |(_, ttl)| ttl),
        }
    }
}

/// Returns the client name and the TTL of the first PTR record in the answer section.
fn answered_name(reply: &DecodedReply) -> Option<(ClientName, Duration)> {
    let record = reply
        .records
        .iter()
        .find(|it| it.section == Section::Answer && it.rtype == Rtype::PTR)?;
    let ttl = Duration::from_secs(record.ttl.into());
    Some((first_label(&record.rdata)?, ttl))
}

/// Returns the first label of an uncompressed name in wire form.
fn first_label(wire: &[u8]) -> Option<ClientName> {
    let (length, rest) = wire.split_first()?;
    ClientName::sanitized(rest.get(..usize::from(*length))?)
}
