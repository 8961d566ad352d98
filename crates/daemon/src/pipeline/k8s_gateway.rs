//! What `k8s_gateway` changes about unknown names: they fail until the objects are listed, and
//! the names of its name servers never fall through.

use std::fmt;
use std::sync::Arc;

use portolan_config::ServerBlock;
use portolan_kubernetes::{Handle, PLUGIN};
use portolan_proto::{Ede, Name, Qname, Rcode, Reply, Rtype, Section};
use portolan_server::{Request, Said, Stage, Startup};
use portolan_table::{LayerId, Lookup, Table};

use super::zones::LocalNames;

/// A stage around the zones of a block.
pub(super) struct Gateways {
    /// The sources of the directives.
    sources: Vec<Arc<Handle>>,
    /// The name servers of their zones.
    servers: Vec<Name>,
    /// How far the sources of the block have come.
    startup: Startup,
    /// The names of local stages.
    table: Arc<Table>,
    /// The layers of the block.
    layers: Vec<LayerId>,
    /// What answers from its zones, if it has any.
    zones: Option<Arc<dyn Stage>>,
}

// === impl Gateways ===

impl Gateways {
    /// Those of a block.
    pub(super) fn new(block: &ServerBlock, local: &LocalNames<'_>, table: Arc<Table>) -> Self {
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
    pub(super) fn around(self, zones: Option<Arc<dyn Stage>>) -> Vec<Arc<dyn Stage>> {
        match self.sources.is_empty() {
            true => zones.into_iter().collect(),
            false => vec![Arc::new(Self { zones, ..self })],
        }
    }

    /// Whether a question would be denied or passed on now, because no stage has its name.
    fn lacks(&self, qname: &Qname, qtype: Rtype, said: &Said) -> bool {
        // While the block waits for its sources, it holds such questions back itself.
        let is_denied = match said {
            Said::Next | Said::Denied(_) => !self.startup.is_waiting(),
            Said::Reply(reply, _) if reply.rcode == Rcode::NXDOMAIN => !self.startup.is_waiting(),
            // The name of a zone exists before its addresses do.
            Said::Reply(reply, _) => {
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
                matches!(found, Lookup::Unknown | Lookup::EmptyNonTerminal)
            })
    }
}

impl Stage for Gateways {
    fn plugin(&self) -> &'static str {
        self.zones.as_ref().map_or(PLUGIN, |zones| zones.plugin())
    }

    fn turns_addresses(&self) -> bool {
        true
    }

    fn denies_compactly(&self, qname: &Qname) -> bool {
        self.zones.iter().any(|zones| zones.denies_compactly(qname))
    }

    fn answer(&self, request: &Request<'_>) -> Said {
        let (qname, qtype) = (&request.query.qname, request.query.qtype);
        // Read before the zones: they have the names by the time that this changes.
        let is_awaited = self.sources.iter().any(|source| source.awaits(qname));
        match self
            .zones
            .as_ref()
            .map_or(Said::Next, |zones| zones.answer(request))
        {
            said if is_awaited && self.lacks(qname, qtype, &said) => {
                let reply = Reply {
                    rcode: Rcode::SERVFAIL,
                    ..Reply::default()
                };
                let why = "Kubernetes has not listed its objects yet";
                Said::Reply(reply, Some((Ede::NOT_READY, why.to_owned())))
            }
            Said::Denied(reply)
                if self
                    .servers
                    .iter()
                    .any(|it| it.as_wire() == qname.as_wire()) =>
            {
                Said::Reply(reply, None)
            }
            said => said,
        }
    }
}

impl fmt::Debug for Gateways {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Gateways").field(&self.zones).finish()
    }
}
