//! Collects the facts that `explain` needs about a query from the table, the sources and the
//! configuration.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_docker::{CONTAINER, ContainerMatchReason, ContainerNameMatch};
use portolan_proto::{Name, Qname, Rtype};
use portolan_server::{QueryTrace, QueryTraceRequest, QueryTraceResult, TracedLookupResult};
use portolan_sites::LeftOutReason;
use portolan_table::{RecordServingStatus, TableLayerId, TableRecordListing, TableStats};

use super::matches::NameSearchMatches;
use super::rows::{RecordWithProvenance, attributed, name_blocking_wildcard};
use super::{
    CacheEntryFacts, ClientQueryOutcome, ConfigDirectiveRef, DecidingDirective, FormerNameSource,
    ForwardingFacts, LeftOutFacts, LocalNameFacts, LocalRecordPresence, MissingNameFacts,
    QueryFacts, RoutingFacts, UnservedNameReason, UnservedNameSource, UpstreamFacts, ZoneFacts,
    absent, inventory, kubernetes, left_out, precedence, split, zones,
};
use crate::active::ActiveConfigSnapshot;
use crate::active::block::ActiveServerBlock;
use crate::explain::similar::similar_names;
use crate::items::kinds::AUTHOR;
use crate::items::{AnswerCause, RecordProvenance, SecondaryAnswerCause, UnservedRecordReason};
use crate::records::owner::owner;
use crate::records::type_and_value;
use crate::status::members::is_member_unreachable;
use crate::status::upstreams::failure;
use crate::text::{display_name, elapsed_since};
use crate::{ServerView, scan};

/// The data collected to explain one query.
pub struct CollectedQueryFacts {
    /// The input of the diagnosis.
    pub facts: QueryFacts,
    /// The record table's rows for the queried name, or for the wildcard that matches it.
    pub(crate) rows: Vec<RecordWithProvenance>,
    /// The size of each layer of the record table.
    pub(crate) stats: TableStats,
    /// The active configuration.
    pub layout: Arc<ActiveConfigSnapshot>,
    /// A container that asks for the name to be published with invalid labels, and their error.
    pub mislabeled: Option<(String, String)>,
    /// A note that labels of an image would have changed the answer for a local name.
    pub(crate) image_note: Option<SecondaryAnswerCause>,
    /// Whether Kubernetes objects, and not containers, ask for names to be published.
    pub publishes_from_kubernetes: bool,
    /// Whether a Docker engine or file source failed to reply in time.
    is_incomplete: bool,
}

/// The inputs from which the facts about one query are derived.
struct QueryFactCollector<'a> {
    view: &'a ServerView,
    /// The active configuration.
    layout: &'a ActiveConfigSnapshot,
    /// The server block that handles the query, if any.
    block: Option<&'a ActiveServerBlock>,
    trace_request: &'a QueryTraceRequest,
    /// The trace of the query through the server.
    trace: &'a QueryTrace,
    /// The table's rows for the name.
    rows: &'a [RecordWithProvenance],
    /// The containers and file lines that mention the name.
    source_matches: &'a NameSearchMatches,
    host: &'a str,
}

impl CollectedQueryFacts {
    /// Collects the facts about a query that was answered as `trace` describes.
    pub(crate) async fn collect(
        view: &ServerView,
        host: String,
        trace_request: &QueryTraceRequest,
        trace: &QueryTrace,
    ) -> Self {
        let layout = Arc::clone(&view.active_config.load());
        let block = trace.block.as_ref().and_then(|block| layout.block(block));
        let mut rows = attributed(view, trace, block, &host).await;
        let decider = trace.local.decider;
        let answering = rows.iter().find(|entry| Some(entry.row.layer) == decider);
        let name = answering.map_or(&trace.effective_name, |entry| &entry.name);
        let source_matches = NameSearchMatches::search(name, &layout, &rows).await;
        for entry in &mut rows {
            source_matches.complete_owner(&entry.row, &layout, &mut entry.owner);
        }
        let collector = QueryFactCollector {
            view,
            layout: &layout,
            block,
            trace_request,
            trace,
            rows: &rows,
            source_matches: &source_matches,
            host: &host,
        };
        let mut facts = collector.facts();
        facts.forwarding.alias_target =
            split::alias_target(view, trace_request, trace, &host).await;
        if left_out::could_site_answer(trace) {
            facts.missing.unread.extend(view.unread_proxy_hints().await);
        }
        if let Some(zone) = block.and_then(|block| zones::answering(block, trace)) {
            collector.adjust_for_zone(zone, &mut facts);
        }
        if let Some(block) = block {
            kubernetes::add_facts(&layout, block, trace, &mut facts);
            if facts.zone.is_none()
                && facts.local.passed_on.is_none()
                && facts.local.known == LocalRecordPresence::Nothing
            {
                facts.missing.deeper_name =
                    name_blocking_wildcard(view, block, &trace.effective_name).await;
            }
        }
        let (_, stats) = view.builder.counts().await;
        if facts.local.known == LocalRecordPresence::Nothing
            && trace.block.is_some()
            && let Some(listing) = view.list_rows().await
        {
            collector
                .add_history_and_similar_names(listing, &mut facts.missing)
                .await;
        }
        collector.add_hold(&mut facts.local);
        precedence::add_sites_without_tls(&rows, &mut facts.local);
        if let (Some(block), Some(generated)) = (block, &mut facts.local.generated) {
            precedence::add_other_name(view, block, &rows, generated).await;
        }
        if let [owner] = &facts.local.owners[..] {
            let of_owner = rows.iter().find(|entry| entry.owner == *owner);
            facts.local.lan_address = source_matches
                .containers
                .iter()
                .find_map(|(_, found)| found.lan_address.clone())
                .filter(|(_, own)| {
                    owner.is(&CONTAINER)
                        && rows.iter().all(|entry| entry.row.rdata != (*own).into())
                });
            facts.local.linger = match of_owner.and_then(|entry| entry.row.source.workload()) {
                Some(workload) => layout.linger(&workload.id).await,
                None => None,
            };
        }
        Self {
            image_note: collector.image_note(&facts),
            facts,
            mislabeled: collector.mislabeled(),
            publishes_from_kubernetes: kubernetes::replaces_docker(&layout),
            is_incomplete: source_matches.is_incomplete,
            rows,
            stats,
            layout,
        }
    }

    /// Returns a note that the explanation may be incomplete, if a source did not reply in time.
    pub(crate) fn incomplete_note(&self) -> Option<SecondaryAnswerCause> {
        self.is_incomplete.then(|| SecondaryAnswerCause {
            cause: AnswerCause::Missing,
            text: "A source has not been searched in time, so some hints may be missing."
                .to_owned(),
            remedy: None,
        })
    }
}

impl QueryFactCollector<'_> {
    /// Derives the facts that follow from the trace and the table's rows.
    fn facts(&self) -> QueryFacts {
        let mut local = self.local_facts();
        if local.known == LocalRecordPresence::Records {
            self.add_shadowed(&mut local);
        }
        let missing = MissingNameFacts {
            near_misses: match local.known {
                LocalRecordPresence::Nothing => self.near_misses(),
                _ => Vec::new(),
            },
            unread: self.source_matches.unread_hints(self.block),
            ..MissingNameFacts::default()
        };
        QueryFacts {
            name: display_name(&self.trace.effective_name),
            qname: display_name(&self.trace_request.qname),
            rtype: self.trace_request.qtype,
            result: self.client_result(),
            zone: None,
            routing: self.routing_facts(),
            local,
            missing,
            forwarding: self.forwarding_facts(),
        }
    }

    fn routing_facts(&self) -> RoutingFacts {
        let trace = self.trace;
        let config_ref = |name: &str| ConfigDirectiveRef {
            name: name.to_owned(),
            written: self.block.and_then(|block| {
                block
                    .answering_location(name, trace)
                    .or_else(|| block.directive_location(name))
            }),
        };
        RoutingFacts {
            block: trace.zone.as_ref().map(|zone| ConfigDirectiveRef {
                name: display_name(zone),
                written: self.block.map(|block| block.written.clone()),
            }),
            decider: (!trace.plugin.is_empty()).then(|| DecidingDirective {
                directive: config_ref(trace.plugin),
                kind: self.layout.directive_kind(trace.plugin),
            }),
            further_deciders: self
                .further_deciders()
                .into_iter()
                .map(config_ref)
                .collect(),
            lacks_forward: self
                .block
                .is_some_and(|block| block.stanza_location(0).is_none()),
        }
    }

    fn local_facts(&self) -> LocalNameFacts {
        let trace = self.trace;
        // Until this host has an address, the names of its containers exist without one.
        let lacks_address = self
            .source_matches
            .containers
            .iter()
            .any(|(_, found)| found.reason == ContainerMatchReason::NoAddress);
        let known = match self.known() {
            LocalRecordPresence::OtherTypes(_) if lacks_address => LocalRecordPresence::Nothing,
            known => known,
        };
        LocalNameFacts {
            aliases: match known {
                LocalRecordPresence::Nothing => Vec::new(),
                _ => trace.local.aliases.iter().map(display_name).collect(),
            },
            owners: match known {
                LocalRecordPresence::Nothing => Vec::new(),
                _ => self.owners(),
            },
            wildcard: self.wildcard(),
            passed_on: trace.local.passed_on.map(|(_, reason)| reason),
            known,
            hidden_types: self
                .block
                .and_then(|block| split::hidden_types(block, trace)),
            ..LocalNameFacts::default()
        }
    }

    fn forwarding_facts(&self) -> ForwardingFacts {
        let trace = self.trace;
        let preview = trace.preview.as_ref();
        let first = preview.map(|preview| preview.stanza).or(trace.stanza);
        let stanza = trace.answering_stanza.or(first).unwrap_or(0);
        let upstreams = preview.into_iter().flat_map(|preview| &preview.upstreams);
        ForwardingFacts {
            client: self.trace_request.client.to_string(),
            allow_line: self.allow_line(stanza),
            allow_private_line: trace.allow_private_line.clone(),
            forward_failure: preview.and_then(|_| trace.error.clone()),
            alias_target: None,
            is_special: trace.is_special,
            takes_settings: self.view.upstreams.are_enabled(),
            offered_router: self.offered_router(),
            change_advice: self.block.and_then(|block| {
                block
                    .resolver
                    .as_ref()?
                    .stanzas()
                    .get(stanza)?
                    .change_advice()
            }),
            cached: trace.cached.as_ref().map(|entry| CacheEntryFacts {
                remaining: entry.remaining,
                is_failure: entry.is_failure,
            }),
            upstreams: upstreams
                .map(|upstream| UpstreamFacts {
                    address: upstream.address.clone(),
                    failure: failure(upstream),
                    failure_code: upstream.failure_code,
                    is_backup: upstream.is_backup,
                })
                .collect(),
            forward: self
                .block
                .and_then(|block| block.forward_location(stanza, &trace.effective_name)),
        }
    }

    fn offered_router(&self) -> Option<String> {
        let upstreams = &self.view.upstreams;
        if !self.trace.is_special || !upstreams.can_offer_router() {
            return None;
        }
        Some(match upstreams.gateway() {
            Some(gateway) => gateway.to_string(),
            None => "ADDRESS".to_owned(),
        })
    }

    /// Returns the line that would admit a refused client to the `forward` directive number `stanza`.
    fn allow_line(&self, stanza: usize) -> Option<String> {
        if !self.trace.is_client_refused {
            return None;
        }
        let client = self.trace_request.client;
        let resolver = self.block.and_then(|block| block.resolver.as_ref());
        Some(match resolver.and_then(|it| it.stanzas().get(stanza)) {
            Some(stanza) => stanza.remedy(client),
            // An alias has led to the `forward` of another block.
            None => format!("allow_from local {client}"),
        })
    }

    /// Returns the directives that would also end the query for lack of `fallthrough`, besides the
    /// one that did.
    fn further_deciders(&self) -> Vec<&'static str> {
        let qname = Qname::from(&self.trace.effective_name);
        let mut plugins = Vec::new();
        for layer in self.block.iter().flat_map(|block| &block.layers) {
            let source = &layer.source;
            let is_listed = source.name == self.trace.plugin || plugins.contains(&source.name);
            if source.holds_back(&qname, self.trace.effective_type) && !is_listed {
                plugins.push(source.name);
            }
        }
        plugins
    }

    /// Adjusts `facts` for a query that a zone answers. The zone has merged the records of all
    /// sources, so only its answer shows which of them are served.
    fn adjust_for_zone(&self, zone: ZoneFacts, facts: &mut QueryFacts) {
        let answers = self.trace.answers();
        let rows = self.rows.iter().filter(|entry| {
            self.block
                .is_some_and(|block| block.has_layer(entry.row.layer))
                && entry.row.hidden.is_none()
                && self.matches_qtype(&entry.row)
        });
        let is_translated = self.trace.effective_type != self.trace_request.qtype;
        let is_answered = |entry: &&RecordWithProvenance| {
            let (_, value) = type_and_value(&entry.row.rdata);
            let mut own = answers.iter().filter(|it| it.owner == answers[0].owner);
            entry.reason.is_none()
                && own.any(|it| {
                    is_translated || it.value.trim_end_matches('.') == value.trim_end_matches('.')
                })
        };
        let served: Vec<&RecordWithProvenance> = rows.clone().filter(is_answered).collect();
        let mut hidden = rows.filter(|entry| entry.reason.is_some());
        facts.local.aliases = answers
            .iter()
            .filter(|record| record.rtype == Rtype::CNAME)
            .map(|record| record.value.trim_end_matches('.').to_owned())
            .collect();
        facts.zone = Some(zone);
        if answers.is_empty() {
            facts.missing.deeper_name = self
                .block
                .and_then(|block| block.zones.enclosing(&self.trace.effective_name))
                .and_then(|zone| zones::deeper_name(&zone, &self.trace.effective_name));
        }
        let Some(first) = served.first() else {
            facts.local.hidden_by_zone = hidden
                .find(|entry| {
                    !matches!(
                        entry.reason,
                        Some(UnservedRecordReason::EarlierStage | UnservedRecordReason::Outranked)
                    )
                })
                .map(|entry| entry.owner.clone());
            return;
        };
        facts.local.known = LocalRecordPresence::Records;
        facts.missing.near_misses.clear();
        for entry in &served {
            if !facts.local.owners.contains(&entry.owner) {
                facts.local.owners.push(entry.owner.clone());
            }
        }
        facts.local.shadowed = None;
        if let Some(block) = self.block {
            precedence::add_losers(self.layout, block, first, hidden, &mut facts.local);
        }
        facts.local.wildcard =
            (first.name != self.trace.effective_name).then(|| display_name(&first.name));
    }

    /// Returns the result that the client receives.
    fn client_result(&self) -> ClientQueryOutcome {
        let qtype = self.trace_request.qtype;
        match &self.trace.result {
            QueryTraceResult::NoResponse => ClientQueryOutcome::NoResponse,
            QueryTraceResult::Upstreams => ClientQueryOutcome::Upstreams,
            QueryTraceResult::Response(message) => {
                let values = self
                    .trace
                    .answers()
                    .into_iter()
                    .filter(|record| record.rtype == qtype || qtype == Rtype::ANY)
                    .map(|record| record.value.trim_end_matches('.').to_owned())
                    .collect();
                ClientQueryOutcome::Response {
                    code: message.rcode(),
                    values,
                }
            }
        }
    }

    /// Classifies the local data that this server has for the name.
    fn known(&self) -> LocalRecordPresence {
        let local = &self.trace.local;
        // The layers did not answer if an earlier stage did, or if they passed the query to a later
        // one.
        let deciding = local
            .layers
            .iter()
            .find(|layer| layer.plugin == self.trace.plugin);
        // Within the zones of a source that has both a layer and zones, the zone answers.
        let is_in_zone = self
            .block
            .is_some_and(|block| block.has_zones(self.trace.plugin))
            && self
                .block
                .and_then(|block| zones::answering(block, self.trace))
                .is_some();
        if deciding.is_none() || is_in_zone {
            return LocalRecordPresence::Nothing;
        }
        match local.end {
            None => LocalRecordPresence::Nothing,
            Some(TracedLookupResult::Loop) => LocalRecordPresence::Loop,
            Some(TracedLookupResult::Answer | TracedLookupResult::External) => {
                LocalRecordPresence::Records
            }
            Some(TracedLookupResult::NoData) => {
                let mut types: Vec<String> = self
                    .served()
                    .map(|entry| type_and_value(&entry.row.rdata).0.to_owned())
                    .collect();
                types.sort_unstable();
                types.dedup();
                LocalRecordPresence::OtherTypes(types)
            }
        }
    }

    /// Iterates over the served records for the queried name in the record table layer that
    /// answered.
    fn served(&self) -> impl Iterator<Item = &RecordWithProvenance> {
        let decider = self.trace.local.decider;
        self.rows
            .iter()
            .filter(move |entry| Some(entry.row.layer) == decider && entry.row.hidden.is_none())
    }

    /// Returns whether a row has the queried type or is a CNAME.
    fn matches_qtype(&self, row: &RecordServingStatus) -> bool {
        let rtype = row.rdata.rtype();
        let qtype = self.trace.effective_type;
        rtype == Rtype::CNAME || qtype == Rtype::ANY || rtype == qtype
    }

    /// Returns the distinct sources, such as containers or files, of the records in the answer.
    fn owners(&self) -> Vec<RecordProvenance> {
        let mut owners: Vec<RecordProvenance> = Vec::new();
        for entry in self.served().filter(|entry| self.matches_qtype(&entry.row)) {
            if !owners.contains(&entry.owner) {
                owners.push(entry.owner.clone());
            }
        }
        owners
    }

    /// Adds the sources of different records for the name, which the answer overrides.
    fn add_shadowed(&self, local: &mut LocalNameFacts) {
        let (Some(block), Some(winner)) = (self.block, self.served().next()) else {
            return;
        };
        let answered: Vec<_> = self.served().map(|entry| &entry.row.rdata).collect();
        let losers = self.rows.iter().filter(|entry| {
            let RecordServingStatus { layer, rdata, .. } = &entry.row;
            *layer != winner.row.layer
                && entry.row.held.is_none()
                && block.has_layer(*layer)
                && self.matches_qtype(&entry.row)
                && !answered.contains(&rdata)
        });
        precedence::add_losers(self.layout, block, winner, losers, local);
    }

    /// Adds the reason why records in the answer are held, if they are.
    fn add_hold(&self, local: &mut LocalNameFacts) {
        let held = self
            .rows
            .iter()
            .filter(|entry| entry.row.hidden.is_none() && local.owners.contains(&entry.owner))
            .find_map(|entry| Some((entry.row.held?, entry)));
        if let Some((reason, entry)) = held {
            let source = entry.row.source.local();
            local.hold = Some((reason, entry.owner.clone()));
            local.held_group = source.map(|source| (self.view.redact)(&source.group));
        }
    }

    /// Returns the wildcard that answers for the name, if any.
    fn wildcard(&self) -> Option<String> {
        let first = self.served().next()?;
        let is_other = first.name != self.trace.effective_name && first.name.is_wildcard();
        is_other.then(|| display_name(&first.name))
    }

    /// Returns the containers, file lines and table records that mention the queried name but do
    /// not answer for it, each with the reason.
    fn near_misses(&self) -> Vec<UnservedNameSource> {
        let mut near_misses = Vec::new();
        for (layer, container_match) in &self.source_matches.containers {
            if let Some(why) = self.near_miss_reason(*layer, container_match) {
                let owner = self.owner_of(container_match);
                near_misses.push(UnservedNameSource { owner, why });
            }
        }
        let is_mine = |layer: TableLayerId| self.block.is_some_and(|block| block.has_layer(layer));
        for (layer, mention) in &self.source_matches.mentions {
            if is_mine(*layer)
                && let Some(error) = mention.error.clone()
                && let Some(source) = mention.source.local()
            {
                near_misses.push(UnservedNameSource {
                    owner: RecordProvenance::new(source.kind, mention.details.clone(), self.host),
                    why: UnservedNameReason::BadLine { error },
                });
            }
        }
        for entry in self.rows.iter().filter(|entry| !is_mine(entry.row.layer)) {
            // Containers and services on this host were already handled above.
            let is_local_container = entry.owner.here && entry.row.source.workload().is_some();
            if !is_local_container
                && !near_misses.iter().any(|it| it.owner == entry.owner)
                && let Some(why) = self.other_block(entry.row.layer)
            {
                let owner = entry.owner.clone();
                near_misses.push(UnservedNameSource { owner, why });
            }
        }
        near_misses.extend(self.left_out_site());
        near_misses.extend(inventory::near_misses(self.layout, self.trace, self.host));
        near_misses.sort_by_cached_key(|it| (!it.why.is_in_read_label(), it.why.clone()));
        near_misses
    }

    /// Returns the site in the files of a proxy that would have given the queried name, but for a rule.
    fn left_out_site(&self) -> Option<UnservedNameSource> {
        let site = left_out::find_site(self.layout, self.block?, &self.trace.effective_name)?;
        Some(UnservedNameSource {
            why: self.left_out(&site.name, site.reason, site.address, None)?,
            owner: owner(&site.source, self.host),
        })
    }

    /// Returns the reason to report for a site called `name` that a rule leaves out, or `None` if the answer
    /// would be the same with it.
    fn left_out(
        &self,
        name: &Name,
        reason: LeftOutReason,
        address: Option<IpAddr>,
        label: Option<String>,
    ) -> Option<UnservedNameReason> {
        if !left_out::could_site_answer(self.trace) {
            return None;
        }
        Some(UnservedNameReason::LeftOutSite(LeftOutFacts {
            wildcard: (*name != self.trace.effective_name).then(|| display_name(name)),
            reason,
            address: address
                .map(|address| address.to_string())
                .or_else(|| self.view.configured_address()),
            lacks_custom_records: self.block?.directive_location("custom-records").is_none(),
            label,
        }))
    }

    /// Returns the reason to report for a source whose record table layer belongs to another server
    /// block, or `None` if that separation is deliberate.
    fn other_block(&self, layer: TableLayerId) -> Option<UnservedNameReason> {
        let other = self
            .layout
            .blocks
            .iter()
            .find(|block| block.has_layer(layer))?;
        let config_ref = ConfigDirectiveRef {
            name: display_name(&other.zone),
            written: Some(other.written.clone()),
        };
        // A block for a longer zone is the way to exempt a name from a wildcard.
        let asked = &self.trace.effective_name;
        let is_exempt = self.block.is_some()
            && other.encloses(asked)
            && !self
                .rows
                .iter()
                .any(|entry| other.has_layer(entry.row.layer) && entry.name == *asked);
        (!is_exempt).then_some(UnservedNameReason::OtherBlock {
            block: config_ref,
            directive: self.layout.plugin(layer),
        })
    }

    /// Describes a container or service that matches the queried name as a record source for the
    /// API.
    fn owner_of(&self, container_match: &ContainerNameMatch) -> RecordProvenance {
        let id = Arc::clone(&container_match.id);
        let name = container_match.container.as_str();
        owner(
            &container_match.kind.source("".into(), id, name.into()),
            self.host,
        )
    }

    fn mislabeled(&self) -> Option<(String, String)> {
        self.source_matches
            .containers
            .iter()
            .find_map(|(_, found)| {
                Some((self.owner_of(found).phrase(), found.unpublished.clone()?))
            })
    }

    /// Describes the first matching container with ignored labels of its image, unless a near miss does.
    fn image_note(&self, facts: &QueryFacts) -> Option<SecondaryAnswerCause> {
        if !facts.missing.near_misses.is_empty() {
            return None;
        }
        self.source_matches
            .containers
            .iter()
            .find_map(|(_, found)| {
                let clause = found.inherited.as_ref()?;
                Some(SecondaryAnswerCause {
                    cause: AnswerCause::NotAllowed,
                    text: format!("In {}, {clause}.", self.owner_of(found).short()),
                    remedy: None,
                })
            })
    }

    /// Returns the reason why a matching container does not provide the queried name, or `None` if
    /// there is nothing to report. `layer` is the record table layer of its source.
    fn near_miss_reason(
        &self,
        layer: TableLayerId,
        container_match: &ContainerNameMatch,
    ) -> Option<UnservedNameReason> {
        let is_mine = self.block.is_some_and(|block| block.has_layer(layer));
        let docker = || {
            self.block
                .and_then(|block| block.directive_location(self.layout.plugin(layer)))
        };
        Some(match &container_match.reason {
            ContainerMatchReason::Served(_) if !is_mine => self.other_block(layer)?,
            _ if !is_mine => return None,
            ContainerMatchReason::Served(_)
            | ContainerMatchReason::SameContainerName
            | ContainerMatchReason::VariablesNotRead
            | ContainerMatchReason::ServicesNotRead => return None,
            ContainerMatchReason::Stopped => UnservedNameReason::Stopped,
            ContainerMatchReason::Unhealthy => UnservedNameReason::Unhealthy,
            ContainerMatchReason::NoAddress => UnservedNameReason::NoAddress,
            ContainerMatchReason::LeftOut {
                site,
                reason,
                label,
            } => self.left_out(site, *reason, None, label.clone())?,
            ContainerMatchReason::RuleNotRead => {
                UnservedNameReason::RuleNotRead { written: docker()? }
            }
            ContainerMatchReason::SiteNotRead => UnservedNameReason::LeftOut {
                cause: AnswerCause::WrongLabel,
                why: "the labels of Caddy are not read".to_owned(),
                remedy:
                    "Add caddy to the variable NAMES_OF. If that is not set, you can instead add \
                     \"names_of caddy\" to docker-cluster."
                        .into(),
            },
            ContainerMatchReason::Pending => UnservedNameReason::LeftOut {
                cause: AnswerCause::NoAddress,
                why: "the engine has not reported its health or its address".to_owned(),
                remedy: "Check that `docker inspect` works for it, also through a socket proxy."
                    .into(),
            },
            ContainerMatchReason::AwaitsImage => UnservedNameReason::LeftOut {
                cause: AnswerCause::NotAllowed,
                why: "the engine has not described its image yet".to_owned(),
                remedy: "Check that `docker inspect` works for the container and for its image."
                    .into(),
            },
            ContainerMatchReason::NotSelected(labels) => UnservedNameReason::NotSelected {
                written: docker()?,
                labels: labels.clone(),
            },
            ContainerMatchReason::NotAllowed { why, remedy } => UnservedNameReason::LeftOut {
                cause: AnswerCause::NotAllowed,
                why: why.clone(),
                remedy: (*remedy).into(),
            },
            ContainerMatchReason::BadName(text) => {
                UnservedNameReason::BadName { text: text.clone() }
            }
            ContainerMatchReason::WrongLabel(label, _) if label == "VIRTUAL_HOST" => {
                UnservedNameReason::LeftOut {
                    cause: AnswerCause::WrongLabel,
                    why: "its VIRTUAL_HOST is a label".to_owned(),
                    remedy:
                        "Make VIRTUAL_HOST an environment variable, which names_of nginx-proxy \
                         reads."
                            .into(),
                }
            }
            ContainerMatchReason::WrongLabel(label, right)
                if label.starts_with("external-dns.io/hostname") =>
            {
                UnservedNameReason::OnlyPublished {
                    right: right.clone(),
                }
            }
            ContainerMatchReason::WrongLabel(label, right) => UnservedNameReason::WrongLabel {
                label: label.clone(),
                right: right.clone(),
            },
        })
    }

    /// Adds to `facts` the source that provided the queried name until recently, and existing names
    /// that are similar to it.
    async fn add_history_and_similar_names(
        &self,
        listing: TableRecordListing,
        facts: &mut MissingNameFacts,
    ) {
        let name = self.trace.effective_name.clone();
        facts.former_owner = self
            .view
            .builder
            .change_log()
            .last_removal(&name)
            // `dynupdate` explains its own deletions.
            .filter(|entry| entry.change.source.of_kind(&AUTHOR).is_none())
            .map(|entry| {
                let source = &entry.change.source;
                FormerNameSource {
                    owner: owner(source, self.host),
                    ago: Some(elapsed_since(entry.time)),
                    is_member_unreachable: is_member_unreachable(self.view, source),
                }
            });
        if facts.former_owner.is_none() {
            facts.former_owner = absent::former_owner(self.view, &name, self.host).await;
        }
        let similar = scan::run(move || similar_names(&name, &listing));
        if let Ok((names, has_siblings)) = similar.await {
            facts.similar = names;
            facts.has_siblings = has_siblings;
            facts.docker_unreachable_for = match self.block {
                Some(block) if has_siblings => self
                    .layout
                    .docker_unreachable_since(block)
                    .map(elapsed_since),
                _ => None,
            };
            if has_siblings {
                facts.away_source =
                    inventory::away_group(self.layout, self.trace, self.view.redact);
            }
        }
    }
}
