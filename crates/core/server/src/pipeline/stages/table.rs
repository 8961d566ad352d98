//! Answers from the record table.

use portolan_corefile::unknown_action::UnknownNameAction;
use portolan_proto::{DecodedReply, Flags, Query, Rcode, Rdata, Rrset, RrsetRef};

use super::QueryStageRunner;
use crate::local::ttl_limit::{AnswerKind, cap_ttls};
use crate::local::{CnameChainEnd, LocalLookupResult, LocalRecordLayer};
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::aliases::may_redirect;
use crate::pipeline::outcome::QueryOutcome;
use crate::pipeline::wait_condition::QueryWaitCondition;
use crate::pipeline::writer::NegativeSoaParams;
use crate::pipeline::{QueryProgress, writer};
use crate::{QueryStage, local};

impl QueryStageRunner<'_> {
    /// Follows the CNAMEs of a stage's reply in the same way as those of local names.
    pub(super) fn follow_cnames(
        &self,
        stage: &dyn QueryStage,
        aliases: &[Rrset],
        out: &mut Vec<u8>,
    ) -> QueryProgress {
        let plugin = stage.plugin();
        let Some((last, before)) = aliases.split_last() else {
            return Done(self.empty(out, plugin, Rcode::SERVFAIL));
        };
        let layers = self.block.local();
        let (rest, end) = local::chase(layers, self.snapshot, last.borrowed(), self.query.qtype);
        let chain: Vec<_> = before.iter().map(Rrset::borrowed).chain(rest).collect();
        let always_resolves = stage.always_resolves_cnames();
        self.answer_known(plugin, layers.first(), &chain, end, always_resolves, out)
    }

    /// Answers from the record table. Returns `None` to fall through to the next stage. An unknown
    /// name gets `denial`, the negative response of an earlier stage, if there is one.
    pub(super) fn run_local(
        &self,
        denial: Option<&(&'static str, DecodedReply)>,
        out: &mut Vec<u8>,
    ) -> Option<QueryProgress> {
        let snapshot = self.snapshot;
        let Query { qname, qtype, .. } = self.query;
        let find = || snapshot.find(qname.as_wire());
        let found = local::look_up(self.block.local(), snapshot, find, qname, *qtype);
        let startup = self.block.startup();
        if startup.was_waiting(self.received.snapshot_time) && self.may_appear_later(&found) {
            return Some(Pending(
                self.pending("", Vec::new(), None)
                    .retry_after(QueryWaitCondition::Sources(startup.clone())),
            ));
        }
        if let Some(lookups) = &self.block.hooks().lookups {
            lookups.record_lookup(*qtype, found.plugin());
        }
        match found {
            LocalLookupResult::Known { layer, chain, end } => {
                let limit = self.ttl_limit(
                    chain.iter().filter_map(|alias| alias.target()),
                    AnswerKind::Table,
                );
                // The response may be written later, when the target of the aliases has been resolved.
                let shorten = |alias: &RrsetRef<'_>| {
                    Rrset::encode(
                        [&Rdata::Cname(alias.target()?.to_name())],
                        alias.ttl().min(limit),
                    )
                };
                let chain = Vec::from_iter(chain.iter().filter_map(shorten));
                let chain = Vec::from_iter(chain.iter().map(Rrset::borrowed));
                let progress =
                    self.answer_known(layer.plugin, Some(layer), &chain, end, false, out);
                if matches!(progress, Done(_)) {
                    cap_ttls(out, limit);
                }
                Some(progress)
            }
            // A CNAME target is resolved upstream regardless of `fallthrough`.
            LocalLookupResult::Unknown { .. } if self.received.aliases > 0 => None,
            LocalLookupResult::Unknown { layer, exists } => Some(Done(match denial {
                Some((plugin, reply)) => self.write(plugin, reply, None, out),
                None => self.answer_unknown(layer, exists, out),
            })),
            LocalLookupResult::Next => None,
        }
    }

    /// Returns whether a source that is still loading might provide the name that was not found.
    fn may_appear_later(&self, found: &LocalLookupResult<'_>) -> bool {
        let is_known = match found {
            LocalLookupResult::Known { end, .. } => !matches!(end, CnameChainEnd::External(_)),
            LocalLookupResult::Unknown { .. } | LocalLookupResult::Next => false,
        };
        let Query { qname, qtype, .. } = self.query;
        let mut layers = self.block.local().iter();
        !is_known && layers.any(|layer| layer.serves(qname, *qtype))
    }

    /// Answers for a name that was found locally. `layer` provides the negative-caching TTL. With
    /// `always_resolves`, an external CNAME target is resolved even if the query has no RD flag.
    fn answer_known(
        &self,
        plugin: &'static str,
        layer: Option<&LocalRecordLayer>,
        chain: &[RrsetRef<'_>],
        end: CnameChainEnd<'_>,
        always_resolves: bool,
        out: &mut Vec<u8>,
    ) -> QueryProgress {
        let (query, params) = (self.query, &self.params);
        // If the block has zones, one of them may contain the CNAME's target.
        if (!self.block.zones().is_empty() || may_redirect(self.reverts))
            && !matches!(end, CnameChainEnd::Loop)
            && let Some(chase) = chain.first().and_then(|alias| self.cname_chase(*alias))
        {
            return self.redirect_and_chase(plugin, chase, out);
        }
        match end {
            CnameChainEnd::Answer(set) => {
                let own = layer
                    .and_then(|layer| layer.addresses_for_client(self.received.client.ip(), set));
                let set = own.as_ref().map_or(set, Rrset::borrowed);
                let turn = if set.len() > 1 && self.block.rotates_addresses() {
                    self.shared.rotation.next_offset(&query.qname, query.qtype)
                } else {
                    0
                };
                writer::positive(out, query, params, chain, Some(set), turn);
            }
            CnameChainEnd::NoData => match layer {
                Some(layer) => {
                    let absent = chain.last().and_then(|set| set.target());
                    let absent = absent.unwrap_or(query.qname);
                    let negative =
                        NegativeSoaParams::for_name(&absent, layer, self.snapshot.serial());
                    writer::negative(out, query, params, Rcode::NOERROR, chain, negative);
                }
                None => writer::positive(out, query, params, chain, None, 0),
            },
            CnameChainEnd::Any => writer::any(out, query, params),
            CnameChainEnd::External(target) => {
                let resolver = self.block.resolver().filter(|resolver| {
                    let qname = (&target).into();
                    resolver.claims(&qname) && resolver.allows(&qname, self.received.client.ip())
                });
                // RFC 1034 §4.3.1: without RD, the client follows the alias itself. CoreDNS
                // completes the aliases of `template` regardless.
                let recurses = query.flags.has(Flags::RECURSION_DESIRED) || always_resolves;
                if resolver.is_some() && recurses {
                    let chain = chain.iter().map(|set| set.to_rrset()).collect();
                    return Pending(self.pending(plugin, chain, Some(&target)));
                }
                writer::positive(out, query, params, chain, None, 0);
            }
            CnameChainEnd::Loop => return Done(self.fail_cname_loop(plugin, out)),
        }
        Done(QueryOutcome::answered(plugin, Rcode::NOERROR))
    }

    /// Answers a query for a name that is not in the record table and does not fall through to the
    /// next directive.
    pub(super) fn answer_unknown(
        &self,
        layer: &LocalRecordLayer,
        exists: bool,
        out: &mut Vec<u8>,
    ) -> QueryOutcome {
        let rcode = match (layer.negative_rcode(exists), layer.unknown) {
            (Some(rcode), _) => rcode,
            (None, UnknownNameAction::Drop) => {
                return QueryOutcome {
                    rcode: None,
                    ..QueryOutcome::answered(layer.plugin, Rcode::NOERROR)
                };
            }
            (None, UnknownNameAction::ServFail) => {
                let outcome = self.empty(out, layer.plugin, Rcode::SERVFAIL);
                return outcome.with_error(
                    "the name is unknown, and there is no next directive to handle it",
                );
            }
            (None, _) => return self.empty(out, layer.plugin, Rcode::REFUSED),
        };
        let negative =
            NegativeSoaParams::for_name(&self.query.qname, layer, self.snapshot.serial());
        writer::negative(out, self.query, &self.params, rcode, &[], negative);
        cap_ttls(out, self.ttl_limit([], AnswerKind::Denial));
        QueryOutcome::answered(layer.plugin, rcode)
    }
}
