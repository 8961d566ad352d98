//! The effect of `k8s_gateway` on unknown names: they get SERVFAIL until the Kubernetes objects are
//! listed, and the names of its name servers never fall through.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{DecodedReply, ExtendedDnsError, Message, Name, Qname, Rcode, Rtype, Section};
use portolan_server::{
    DnsRequest, QueryStage, QueryStageResult, ResponseFilter, SourceStartupProgress,
};
use portolan_table::{LayerLookupResult, RecordTable, TableLayerId};

use crate::directive::PLUGIN;
use crate::handle::KubernetesHandle;

/// A query processing stage that wraps a server block's zone lookup to apply the `k8s_gateway`
/// rules for unknown names.
pub struct K8sGatewayQueryStage {
    /// The sources of the `k8s_gateway` directives.
    sources: Vec<Arc<KubernetesHandle>>,
    /// The name servers of the directives' zones.
    servers: Vec<Name>,
    /// The loading progress of the block's sources.
    startup: SourceStartupProgress,
    table: Arc<RecordTable>,
    /// The record table layers that the server block searches.
    layers: Vec<TableLayerId>,
    /// The wrapped stage that answers queries from zones, or `None` if the server block has no
    /// zones.
    zones: Option<Arc<dyn QueryStage>>,
}

/// The filter for the responses in a zone whose objects have not been listed. It keeps a caching
/// client from remembering a denial, a public address or a wildcard that an object will replace.
#[derive(Debug)]
struct UnlistedNameFilter(Vec<Arc<KubernetesHandle>>);

/// The maximum TTL in a zone whose objects have not been listed, in seconds.
const UNLISTED_TTL: u32 = 5;

impl K8sGatewayQueryStage {
    /// Creates the stage for a block that searches `layers` of the table. `sources` are those of
    /// its `k8s_gateway` directives that answer queries.
    pub fn new(
        sources: Vec<Arc<KubernetesHandle>>,
        startup: SourceStartupProgress,
        table: Arc<RecordTable>,
        layers: Vec<TableLayerId>,
    ) -> Self {
        let mut servers = Vec::new();
        for directive in sources.iter().map(|source| source.config()) {
            for zone in &directive.zones {
                servers.extend(directive.servers_of(zone));
            }
        }
        Self {
            sources,
            servers,
            startup,
            table,
            layers,
            zones: None,
        }
    }

    /// Returns the response filter that the block needs, if a `k8s_gateway` of it answers queries.
    pub fn response_filter(&self) -> Option<Arc<dyn ResponseFilter>> {
        (!self.sources.is_empty()).then(|| Arc::new(UnlistedNameFilter(self.sources.clone())) as _)
    }

    /// Wraps `zones`, the stage that answers from zones, or returns it unchanged if no
    /// `k8s_gateway` of the server block answers queries.
    pub fn wrap(self, zones: Option<Arc<dyn QueryStage>>) -> Vec<Arc<dyn QueryStage>> {
        if self.sources.is_empty() {
            zones.into_iter().collect()
        } else {
            vec![Arc::new(Self { zones, ..self })]
        }
    }

    /// Returns whether `result` is a negative answer or passes the query on, and the name is in
    /// none of the server block's record table layers.
    fn is_unknown_name(&self, qname: &Qname, qtype: Rtype, result: &QueryStageResult) -> bool {
        // While the block waits for its sources, it holds such queries back itself.
        let is_denied = match result {
            QueryStageResult::Next | QueryStageResult::Denied(_) => !self.startup.is_waiting(),
            QueryStageResult::Reply(reply, _) if reply.rcode == Rcode::NXDOMAIN => {
                !self.startup.is_waiting()
            }
            // A zone's apex exists before its addresses are known.
            QueryStageResult::Reply(reply, _) => {
                matches!(qtype, Rtype::A | Rtype::AAAA)
                    && reply.records.iter().any(|it| {
                        it.section == Section::Authority
                            && it.rtype == Rtype::SOA
                            && it.owner.as_wire() == qname.as_wire()
                    })
            }
            _ => false,
        };
        let snapshot = self.table.load();
        is_denied
            && self.layers.iter().all(|layer| {
                let found = snapshot.lookup(*layer, qname.as_wire(), qtype);
                matches!(
                    found,
                    LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal
                )
            })
    }
}

impl QueryStage for K8sGatewayQueryStage {
    fn plugin(&self) -> &'static str {
        self.zones.as_ref().map_or(PLUGIN, |zones| zones.plugin())
    }

    fn rotates_addresses(&self) -> bool {
        true
    }

    fn denies_compactly(&self, qname: &Qname) -> bool {
        self.zones.iter().any(|zones| zones.denies_compactly(qname))
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let qname = &request.query.qname;
        let qtype = request.query.qtype;
        // Read this before the zones, which already contain the names by the time it turns false.
        let is_awaited = self
            .sources
            .iter()
            .any(|source| source.must_fail_if_unknown(qname));
        match self
            .zones
            .as_ref()
            .map_or(QueryStageResult::Next, |zones| zones.answer(request))
        {
            result if is_awaited && self.is_unknown_name(qname, qtype, &result) => {
                let reply = DecodedReply {
                    rcode: Rcode::SERVFAIL,
                    ..DecodedReply::default()
                };
                let why = "Kubernetes has not listed its objects yet";
                QueryStageResult::Reply(reply, Some((ExtendedDnsError::NOT_READY, why.to_owned())))
            }
            QueryStageResult::Denied(reply)
                if self
                    .servers
                    .iter()
                    .any(|it| it.as_wire() == qname.as_wire()) =>
            {
                QueryStageResult::Reply(reply, None)
            }
            result => result,
        }
    }
}

impl ResponseFilter for UnlistedNameFilter {
    fn may_apply(&self, request: &DnsRequest<'_>) -> bool {
        let qname = &request.query.qname;
        self.0.iter().any(|source| source.awaits(qname))
    }

    fn finish(&self, request: &DnsRequest<'_>, response: &mut Message) {
        if !self.may_apply(request) {
            return;
        }
        response.map_ttls(|ttl| ttl.min(UNLISTED_TTL));
        let failure = DecodedReply {
            rcode: Rcode::SERVFAIL,
            flags: response.flags(),
            records: Vec::new(),
        };
        if response.rcode() == Rcode::NXDOMAIN
            && let Some(failure) = failure.to_message(request.query.question)
        {
            *response = failure;
        }
    }
}

impl fmt::Debug for K8sGatewayQueryStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("K8sGatewayQueryStage")
            .field(&self.zones)
            .finish()
    }
}
