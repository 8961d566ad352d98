//! The stage that answers queries from the copy.

use std::fmt;
use std::sync::Arc;

use portolan_proto::{Class, DecodedReply, ExtendedDnsError, Name, Qname, Rcode, RrsetRef, Rtype};
use portolan_server::{
    DnsRequest, LocalRecordLayer, PartialResponse, PartialResponseKind, QueryStage,
    QueryStageResult, SimpleStageQuery, SimpleStageResult,
};
use portolan_table::{LayerLookupResult, RecordTable};

use crate::answer::{Answer, AnswerEnd, Lookup, MAX_EXAMINED_PER_QUERY, Resolver};
use crate::directive::{EtcdDirective, PLUGIN};
use crate::source::EtcdSource;

/// The maximum number of keys that the fast path examines before it leaves a query to the general
/// path, which starts again.
const MAX_EXAMINED_ON_FAST_PATH: usize = 100;

/// The stage of an `etcd` directive without `exact`.
///
/// Stages run before the record table is searched, so this one passes on the names that the
/// table's directives should answer.
pub(crate) struct EtcdStage {
    pub(crate) directive: EtcdDirective,
    pub(crate) source: Arc<EtcdSource>,
    pub(crate) table: Arc<RecordTable>,
    /// The layers whose names take precedence, such as that of `hosts`.
    pub(crate) earlier: Vec<LocalRecordLayer>,
    /// The layers that answer for names without keys, such as that of `docker-cluster`.
    pub(crate) later: Vec<LocalRecordLayer>,
}

impl QueryStage for EtcdStage {
    fn plugin(&self) -> &'static str {
        PLUGIN
    }

    fn rotates_addresses(&self) -> bool {
        true
    }

    fn answer_simple(&self, simple: &SimpleStageQuery<'_>, out: &mut Vec<u8>) -> SimpleStageResult {
        let qname = simple.qname();
        let qtype = simple.qtype();
        let Some(apex) = self.zone_for(qname, qtype) else {
            return SimpleStageResult::Next;
        };
        // Answers of these types have an additional section.
        if matches!(qtype, Rtype::SRV | Rtype::MX | Rtype::NS) {
            return SimpleStageResult::Fallback;
        }
        let copy = self.source.current();
        let Some(copy) = copy.as_deref() else {
            return SimpleStageResult::Fallback;
        };
        let name = qname.to_name();
        let mut resolver = Resolver::new(copy, &self.directive, MAX_EXAMINED_ON_FAST_PATH);
        let rcode = match resolver.look_up(apex, &name, qtype) {
            _ if !resolver.is_complete => return SimpleStageResult::Fallback,
            Lookup::Found(set) if set.rtype == Rtype::CNAME => return SimpleStageResult::Fallback,
            Lookup::Found(set) if set.values.is_empty() => Rcode::NOERROR,
            Lookup::Found(set) => {
                return simple.write_answer(RrsetRef::from_wire(&set.to_wire()), out);
            }
            Lookup::Missing if self.is_in(&self.later, qname, qtype) => {
                return SimpleStageResult::Next;
            }
            Lookup::Missing if self.falls_through(&name) => {
                // Only the general path can keep the negative answer while it searches the layers.
                return if self.earlier.is_empty() && self.later.is_empty() {
                    SimpleStageResult::Next
                } else {
                    SimpleStageResult::Fallback
                };
            }
            Lookup::Missing if name != *apex => Rcode::NXDOMAIN,
            Lookup::Missing | Lookup::TooBroad => return SimpleStageResult::Fallback,
        };
        let soa = resolver.soa(apex).to_wire();
        simple.write_denial(rcode, apex, RrsetRef::from_wire(&soa), out)
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        if request.query.qclass != Class::IN {
            return QueryStageResult::Next;
        }
        let qname = &request.query.qname;
        let qtype = request.query.qtype;
        let Some(apex) = self.zone_for(qname, qtype) else {
            return QueryStageResult::Next;
        };
        let copy = self.source.current();
        let Some(copy) = copy.as_deref() else {
            if self.is_in(&self.later, qname, qtype) {
                return QueryStageResult::Next;
            }
            return not_loaded();
        };
        let name = qname.to_name();
        let mut resolver = Resolver::new(copy, &self.directive, MAX_EXAMINED_PER_QUERY);
        let Answer { reply, end, .. } = resolver.answer(apex, &name, qtype);
        match end {
            AnswerEnd::Missing if self.is_in(&self.later, qname, qtype) => QueryStageResult::Next,
            AnswerEnd::Missing if self.falls_through(&name) => QueryStageResult::Denied(reply),
            AnswerEnd::Missing | AnswerEnd::Complete => QueryStageResult::Reply(reply, None),
            AnswerEnd::Alias(target) => QueryStageResult::Chase(PartialResponse {
                reply,
                target,
                kind: PartialResponseKind::Alias,
            }),
            AnswerEnd::Failed(reason) => QueryStageResult::Failed(reason.to_owned()),
        }
    }
}

impl EtcdStage {
    /// Returns the zone in which this stage looks a query up, or `None` if it passes the query on.
    fn zone_for(&self, qname: &Qname, qtype: Rtype) -> Option<&Name> {
        let apex = self.directive.zone_of_query(qname)?;
        let is_zone_data =
            matches!(qtype, Rtype::SOA | Rtype::NS) && qname.as_wire() == apex.as_wire();
        (is_zone_data || !self.is_in(&self.earlier, qname, qtype)).then_some(apex)
    }

    fn falls_through(&self, name: &Name) -> bool {
        self.directive
            .fallthrough
            .as_ref()
            .is_some_and(|it| it.covers(name))
    }

    /// Returns whether one of `layers` answers a query.
    fn is_in(&self, layers: &[LocalRecordLayer], qname: &Qname, qtype: Rtype) -> bool {
        layers.iter().any(|layer| {
            layer.source.serves(qname, qtype)
                && match self
                    .table
                    .load()
                    .lookup(layer.layer, qname.as_wire(), qtype)
                {
                    LayerLookupResult::Unknown | LayerLookupResult::EmptyNonTerminal => false,
                    LayerLookupResult::NoData => !layer.missing_type_falls_through(qname, qtype),
                    _ => true,
                }
        })
    }
}

/// Returns the response to a query before the first load (RFC 8914 §4.15).
fn not_loaded() -> QueryStageResult {
    let reply = DecodedReply {
        rcode: Rcode::SERVFAIL,
        ..DecodedReply::default()
    };
    let reason = "the keys have not been read from etcd yet".to_owned();
    QueryStageResult::Reply(reply, Some((ExtendedDnsError::NOT_READY, reason)))
}

impl fmt::Debug for EtcdStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("EtcdStage").field(&self.source).finish()
    }
}
