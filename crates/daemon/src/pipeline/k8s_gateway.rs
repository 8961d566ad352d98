//! What `k8s_gateway` changes about unknown names: they fail until the objects are listed, and
//! the names of its name servers never fall through.

use std::fmt;
use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_kubernetes::{KubernetesHandle, PLUGIN};
use portolan_proto::{DecodedReply, Ede, Name, Qname, Rcode, Rtype, Section};
use portolan_server::{DnsRequest, Stage, StageResult, StartupProgress};
use portolan_table::{LayerId, LayerLookup, RecordTable};

use super::zones::LocalNames;

/// A stage around the zones of a block.
pub(super) struct GatewayStage {
    /// The sources of the directives.
    sources: Vec<Arc<KubernetesHandle>>,
    /// The name servers of their zones.
    servers: Vec<Name>,
    /// How far the sources of the block have come.
    startup: StartupProgress,
    /// The names of local stages.
    table: Arc<RecordTable>,
    /// The layers of the block.
    layers: Vec<LayerId>,
    /// What answers from its zones, if it has any.
    zones: Option<Arc<dyn Stage>>,
}

// === impl Gateways ===

impl GatewayStage {
    /// Those of a block.
    pub(super) fn new(
        block: &ServerBlock,
        local: &LocalNames<'_>,
        table: Arc<RecordTable>,
    ) -> Self {
        let mut servers = Vec::new();
        for directive in block.answering_gateways() {
            for zone in &directive.zones {
                servers.extend(directive.servers_of(zone));
            }
        }
        Self {
            sources: local.gateways.clone(),
            servers,
            startup: local.startup.clone(),
            table,
            layers: local.layers.iter().map(|it| it.layer).collect(),
            zones: None,
        }
    }

    /// The stages in place of that of the zones: the same, if the block lacks the directive.
    pub(super) fn wrap(self, zones: Option<Arc<dyn Stage>>) -> Vec<Arc<dyn Stage>> {
        match self.sources.is_empty() {
            true => zones.into_iter().collect(),
            false => vec![Arc::new(Self { zones, ..self })],
        }
    }

    /// Whether a question would be denied or passed on now, because no stage has its name.
    fn is_unknown_name(&self, qname: &Qname, qtype: Rtype, result: &StageResult) -> bool {
        // While the block waits for its sources, it holds such questions back itself.
        let is_denied = match result {
            StageResult::Next | StageResult::Denied(_) => !self.startup.is_waiting(),
            StageResult::Reply(reply, _) if reply.rcode == Rcode::NXDOMAIN => {
                !self.startup.is_waiting()
            }
            // The name of a zone exists before its addresses do.
            StageResult::Reply(reply, _) => {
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
                matches!(found, LayerLookup::Unknown | LayerLookup::EmptyNonTerminal)
            })
    }
}

impl Stage for GatewayStage {
    fn plugin(&self) -> &'static str {
        self.zones.as_ref().map_or(PLUGIN, |zones| zones.plugin())
    }

    fn rotates_addresses(&self) -> bool {
        true
    }

    fn denies_compactly(&self, qname: &Qname) -> bool {
        self.zones.iter().any(|zones| zones.denies_compactly(qname))
    }

    fn answer(&self, request: &DnsRequest<'_>) -> StageResult {
        let (qname, qtype) = (&request.query.qname, request.query.qtype);
        // Read before the zones: they have the names by the time that this changes.
        let is_awaited = self.sources.iter().any(|source| source.awaits(qname));
        match self
            .zones
            .as_ref()
            .map_or(StageResult::Next, |zones| zones.answer(request))
        {
            result if is_awaited && self.is_unknown_name(qname, qtype, &result) => {
                let reply = DecodedReply {
                    rcode: Rcode::SERVFAIL,
                    ..DecodedReply::default()
                };
                let why = "Kubernetes has not listed its objects yet";
                StageResult::Reply(reply, Some((Ede::NOT_READY, why.to_owned())))
            }
            StageResult::Denied(reply)
                if self
                    .servers
                    .iter()
                    .any(|it| it.as_wire() == qname.as_wire()) =>
            {
                StageResult::Reply(reply, None)
            }
            result => result,
        }
    }
}

impl fmt::Debug for GatewayStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Gateways").field(&self.zones).finish()
    }
}
