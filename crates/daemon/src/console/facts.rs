//! What is known about a question, gathered from all who know something.

use std::sync::Arc;

use portolan_console::{
    Facts, Fate, Gone, Heard, Kept, Known, Near, Owner, Suspect, Suspicion, Told, Upstream,
    ZoneFacts,
};
use portolan_docker::{Reason, Witness};
use portolan_proto::{Name, Rtype};
use portolan_server::{Ending, Fallthrough, Inquiry, LocalEnd, Trace};
use portolan_table::{Explanation, Figures, LayerId, Source, Survey};

use super::held::{Held, held};
use super::members::is_away;
use super::owner::owner;
use super::records::shown;
use super::search::around;
use super::upstreams::failure;
use super::witnesses::Witnesses;
use super::{Shared, kubernetes, plain, since, split, zones};
use crate::at_work::{BlockAtWork, Layout};

/// What was gathered about a question.
pub(super) struct Gathered {
    /// What the cause is found by.
    pub(super) facts: Facts,
    /// What the table has of the name, or of the wildcard that answers for it.
    pub(super) rows: Vec<Held>,
    /// How large each layer is.
    pub(super) figures: Figures,
    /// The configuration in effect.
    pub(super) layout: Arc<Layout>,
    /// Why a publisher is not asked for the name, if it is not.
    pub(super) unwanted: Fate,
    /// Whether an engine or a file did not tell in time.
    is_incomplete: bool,
}

/// What is looked at for one question.
struct Gathering<'a> {
    /// What the server is made of.
    shared: &'a Shared,
    /// The configuration in effect.
    layout: &'a Layout,
    /// The server block that answers.
    block: Option<&'a BlockAtWork>,
    /// The question.
    inquiry: &'a Inquiry,
    /// How it is answered.
    trace: &'a Trace,
    /// What the table has of the name.
    rows: &'a [Held],
    /// What engines and files say of it.
    witnesses: &'a Witnesses,
    /// The name of this host.
    host: &'a str,
}

// === impl Gathered ===

impl Gathered {
    /// Gathers what is known about a question, which is answered as `trace` tells.
    pub(super) async fn about(
        shared: &Shared,
        host: String,
        inquiry: &Inquiry,
        trace: &Trace,
    ) -> Self {
        let layout = Arc::clone(&shared.at_work.load());
        let block = trace.block.as_ref().and_then(|block| layout.block(block));
        let mut rows = held(shared, trace, block, &host).await;
        let decider = trace.local.decider;
        let answering = rows.iter().find(|held| Some(held.row.layer) == decider);
        let name = answering.map_or(&trace.asked, |held| &held.name);
        let witnesses = Witnesses::about(name, &layout, &rows).await;
        for held in &mut rows {
            witnesses.complete(&held.row, &mut held.owner);
        }
        let gathering = Gathering {
            shared,
            layout: &layout,
            block,
            inquiry,
            trace,
            rows: &rows,
            witnesses: &witnesses,
            host: &host,
        };
        let mut facts = gathering.facts();
        if let Some(zone) = block.and_then(|block| zones::answering(block, trace)) {
            gathering.in_zone(zone, &mut facts);
        }
        if let Some(block) = block {
            kubernetes::add_facts(&layout, block, trace, &mut facts);
        }
        let (_, figures) = shared.builder.census().await;
        if facts.known == Known::Nothing
            && trace.block.is_some()
            && let Some(survey) = shared.builder.survey().await
        {
            gathering.look_around(survey, &mut facts).await;
        }
        if let [owner] = &facts.owners[..]
            && matches!(&*owner.kind, "container" | "service")
        {
            let of_owner = rows.iter().find(|held| held.owner == *owner);
            facts.lingers = match of_owner.map(|held| &held.row.source) {
                Some(Source::Container { id, .. } | Source::Service { id, .. }) => {
                    layout.lingers(id).await
                }
                _ => None,
            };
        }
        Self {
            facts,
            unwanted: gathering.unwanted(),
            is_incomplete: witnesses.is_incomplete,
            rows,
            figures,
            layout,
        }
    }

    /// What is missing, if something is.
    pub(super) fn missing(&self) -> Option<Near> {
        self.is_incomplete.then(|| Near {
            cause: "missing".to_owned(),
            text: "Docker has not answered in time, so stopped containers may be missing."
                .to_owned(),
            remedy: None,
        })
    }
}

// === impl Gathering ===

impl Gathering<'_> {
    /// What the answer and the table tell.
    fn facts(&self) -> Facts {
        let trace = self.trace;
        let told = |name: &str| Told {
            name: name.to_owned(),
            written: self.block.and_then(|block| block.place(name)),
        };
        let known = self.known();
        let outlook = trace.outlook.as_ref();
        let stanza = outlook.map(|it| it.stanza).or(trace.stanza).unwrap_or(0);
        let upstreams = outlook.into_iter().flat_map(|outlook| &outlook.upstreams);
        Facts {
            name: plain(&self.inquiry.qname),
            rtype: self.inquiry.qtype.to_string(),
            client: self.inquiry.client.to_string(),
            block: trace.zone.as_ref().map(|zone| Told {
                name: plain(zone),
                written: self.block.map(|block| block.written.clone()),
            }),
            decider: (!trace.plugin.is_empty()).then(|| told(trace.plugin)),
            further_deciders: self.further_deciders().into_iter().map(told).collect(),
            lacks_forward: self.block.is_some_and(|block| block.stanza(0).is_none()),
            heard: self.heard(),
            aliases: match known {
                Known::Nothing => Vec::new(),
                _ => trace.local.aliases.iter().map(plain).collect(),
            },
            owners: match known {
                Known::Nothing => Vec::new(),
                _ => self.owners(),
            },
            covered: self.covered().filter(|_| known == Known::Records),
            wildcard: self.wildcard(),
            suspects: match known {
                Known::Nothing => self.suspects(),
                _ => Vec::new(),
            },
            unread: self.witnesses.unread(self.block),
            known,
            is_refused: trace.is_client_refused,
            forward_failure: outlook.and_then(|_| trace.error.clone()),
            hidden_types: self.block.and_then(|it| split::hidden_types(it, trace)),
            bypassed: split::bypassed(&self.shared.server, self.inquiry, trace),
            is_special: trace.is_special,
            kept: trace.kept.as_ref().map(|kept| Kept {
                remaining: kept.remaining,
                is_failure: kept.is_failure,
            }),
            upstreams: upstreams
                .map(|upstream| Upstream {
                    address: upstream.address.clone(),
                    failure: failure(upstream),
                })
                .collect(),
            forward: self.block.and_then(|block| block.stanza(stanza)),
            ..Facts::default()
        }
    }

    /// The directives that lack `fallthrough` for the name, beside the one that decides.
    fn further_deciders(&self) -> Vec<&'static str> {
        let covers = |zones: &[Name]| zones.iter().any(|zone| self.trace.asked.is_within(zone));
        let mut plugins = Vec::new();
        for layer in self.block.iter().flat_map(|block| &block.layers) {
            let passes = matches!(&layer.fallthrough, Fallthrough::Within(zones) if covers(zones))
                || layer.is_hosts && self.trace.asked_type == Rtype::PTR
                || layer.plugin == "pool";
            let is_told = layer.plugin == self.trace.plugin || plugins.contains(&layer.plugin);
            if covers(&layer.zones) && !passes && !is_told {
                plugins.push(layer.plugin);
            }
        }
        plugins
    }

    /// Corrects the facts where a zone answers. It has merged the rows of all layers, so the
    /// answer tells whose are heard.
    fn in_zone(&self, zone: ZoneFacts, facts: &mut Facts) {
        let answers = self.trace.answers();
        let rows = self.rows.iter().filter(|held| {
            self.block.is_some_and(|block| block.has(held.row.layer))
                && held.row.hidden.is_none()
                && self.is_asked_for(&held.row)
        });
        let is_translated = self.trace.asked_type != self.inquiry.qtype;
        let is_answered = |held: &&Held| {
            let (_, value) = shown(&held.row.rdata);
            let mut own = answers.iter().filter(|it| it.owner == answers[0].owner);
            held.reason.is_none()
                && own.any(|it| {
                    is_translated || it.value.trim_end_matches('.') == value.trim_end_matches('.')
                })
        };
        let heard: Vec<&Held> = rows.clone().filter(is_answered).collect();
        let mut hidden = rows.filter(|held| held.reason.is_some());
        let aliases = answers.iter().filter(|record| record.rtype == Rtype::CNAME);
        facts.aliases = aliases
            .map(|it| it.value.trim_end_matches('.').to_owned())
            .collect();
        facts.zone = Some(zone);
        if answers.is_empty() {
            let zone = self.block.and_then(|it| it.zones.around(&self.trace.asked));
            facts.deeper_name = zone.and_then(|it| zones::deeper_name(&it, &self.trace.asked));
        }
        let Some(first) = heard.first() else {
            let hidden = hidden.find(|held| held.reason != Some("earlier_stage"));
            facts.hidden_by_zone = hidden.map(|held| held.owner.clone());
            return;
        };
        facts.known = Known::Records;
        facts.suspects.clear();
        for held in &heard {
            if !facts.owners.contains(&held.owner) {
                facts.owners.push(held.owner.clone());
            }
        }
        let before = self.layout.plugin(first.row.layer).to_owned();
        facts.covered = hidden.next().map(|held| (held.owner.clone(), before));
        facts.wildcard = (first.name != self.trace.asked).then(|| plain(&first.name));
    }

    /// What the client gets.
    fn heard(&self) -> Heard {
        let qtype = self.inquiry.qtype;
        match &self.trace.ending {
            Ending::Silence => Heard::Nothing,
            Ending::Upstreams => Heard::Upstreams,
            Ending::Response(message) => {
                let records = self.trace.answers().into_iter();
                let asked = records.filter(|it| it.rtype == qtype || qtype == Rtype::ANY);
                Heard::Response {
                    code: message.rcode().to_string(),
                    values: asked
                        .map(|record| record.value.trim_end_matches('.').to_owned())
                        .collect(),
                }
            }
        }
    }

    /// What this server knows of the name.
    fn known(&self) -> Known {
        let local = &self.trace.local;
        // A stage before them may have answered, and whoever comes behind has not.
        let mut layers = local.layers.iter();
        let is_local = layers.any(|layer| layer.plugin == self.trace.plugin);
        // `k8s_gateway` has a layer and zones: within those, the zone has answered.
        let is_in_zone = self.trace.plugin == "k8s_gateway"
            && self
                .block
                .and_then(|block| zones::answering(block, self.trace))
                .is_some();
        match local.end.filter(|_| is_local && !is_in_zone) {
            None => Known::Nothing,
            Some(LocalEnd::Loop) => Known::Loop,
            Some(LocalEnd::Answer | LocalEnd::Outside) => Known::Records,
            Some(LocalEnd::NoData) => {
                let rows = self
                    .served()
                    .map(|held| shown(&held.row.rdata).0.to_owned());
                let mut types: Vec<String> = rows.collect();
                types.sort_unstable();
                types.dedup();
                Known::OtherTypes(types)
            }
        }
    }

    /// The rows that are served of the layer that answers.
    fn served(&self) -> impl Iterator<Item = &Held> {
        let decider = self.trace.local.decider;
        let rows = self.rows.iter();
        rows.filter(move |held| Some(held.row.layer) == decider && held.row.hidden.is_none())
    }

    /// Whether a row is of the type asked for, or an alias.
    fn is_asked_for(&self, row: &Explanation) -> bool {
        let (rtype, _) = shown(&row.rdata);
        let qtype = self.trace.asked_type;
        rtype == "CNAME" || qtype == Rtype::ANY || rtype == qtype.to_string()
    }

    /// Who says what is answered.
    fn owners(&self) -> Vec<Owner> {
        let mut owners: Vec<Owner> = Vec::new();
        for held in self.served().filter(|held| self.is_asked_for(&held.row)) {
            if !owners.contains(&held.owner) {
                owners.push(held.owner.clone());
            }
        }
        owners
    }

    /// Who says something else and is not heard, and which directive comes before.
    fn covered(&self) -> Option<(Owner, String)> {
        let answered: Vec<_> = self.served().map(|held| &held.row.rdata).collect();
        let decider = self.trace.local.decider?;
        let block = self.block?;
        let is_covered = |held: &&Held| {
            let Explanation { layer, rdata, .. } = &held.row;
            *layer != decider
                && block.has(*layer)
                && self.is_asked_for(&held.row)
                && !answered.contains(&rdata)
        };
        let covered = self.rows.iter().find(is_covered)?;
        Some((
            covered.owner.clone(),
            self.layout.plugin(decider).to_owned(),
        ))
    }

    /// The wildcard that answers for the name.
    fn wildcard(&self) -> Option<String> {
        let first = self.served().next()?;
        let is_other = first.name != self.trace.asked && first.name.is_wildcard();
        is_other.then(|| plain(&first.name))
    }

    /// Who almost has the name.
    fn suspects(&self) -> Vec<Suspect> {
        let mut suspects = Vec::new();
        for (layer, witness) in &self.witnesses.containers {
            if let Some(why) = self.suspicion(*layer, witness) {
                let owner = self.owner_of(witness);
                suspects.push(Suspect { owner, why });
            }
        }
        let is_mine = |layer: LayerId| self.block.is_some_and(|block| block.has(layer));
        for (layer, line) in &self.witnesses.lines {
            if let Some(fault) = line.fault.clone().filter(|_| is_mine(*layer)) {
                suspects.push(Suspect {
                    owner: self.witnesses.line_owner(*layer, line, self.host),
                    why: Suspicion::BadLine { fault },
                });
            }
        }
        for held in self.rows.iter().filter(|held| !is_mine(held.row.layer)) {
            // Containers and services of this host are witnesses.
            let is_witness =
                held.owner.here && matches!(&*held.owner.kind, "container" | "service");
            if !is_witness
                && !suspects.iter().any(|it| it.owner == held.owner)
                && let Some(why) = self.other_block(held.row.layer)
            {
                let owner = held.owner.clone();
                suspects.push(Suspect { owner, why });
            }
        }
        suspects.sort_by_cached_key(|it| (!it.why.is_in_read_label(), it.why.clone()));
        suspects
    }

    /// That a layer is of another server block.
    fn other_block(&self, layer: LayerId) -> Option<Suspicion> {
        let other = self.layout.blocks.iter().find(|block| block.has(layer))?;
        let told = Told {
            name: plain(&other.zone),
            written: Some(other.written.clone()),
        };
        // A block for a longer zone is the way to exempt a name from a wildcard.
        let asked = &self.trace.asked;
        let is_exempt = self.block.is_some()
            && other.encloses(asked)
            && !self
                .rows
                .iter()
                .any(|held| other.has(held.row.layer) && held.name == *asked);
        (!is_exempt).then_some(Suspicion::OtherBlock(told))
    }

    /// The owner that a container or service is.
    fn owner_of(&self, witness: &Witness) -> Owner {
        let (id, name) = (Arc::clone(&witness.id), witness.container.as_str());
        owner(&witness.kind.source("".into(), id, name.into()), self.host)
    }

    /// Why a publisher is not asked for the name, if it is not.
    fn unwanted(&self) -> Fate {
        let mislabeled = self.witnesses.containers.iter().find_map(|(_, witness)| {
            let why = witness.unpublished.clone()?;
            let owner = self.owner_of(witness).phrase();
            Some(Fate::Mislabeled { owner, why })
        });
        match mislabeled {
            Some(fate) => fate,
            None if kubernetes::replaces_docker(self.layout) => Fate::Unannotated,
            None => Fate::Unwanted,
        }
    }

    /// Why a container has the name almost that a source with that layer sees.
    fn suspicion(&self, layer: LayerId, witness: &Witness) -> Option<Suspicion> {
        let is_mine = self.block.is_some_and(|block| block.has(layer));
        let docker = || self.block.and_then(|block| block.place("docker-cluster"));
        Some(match &witness.reason {
            Reason::Served(_) if !is_mine => self.other_block(layer)?,
            _ if !is_mine => return None,
            Reason::Served(_) | Reason::VariablesNotRead | Reason::ServicesNotRead => return None,
            Reason::Stopped => Suspicion::Stopped,
            Reason::Unhealthy => Suspicion::Unhealthy,
            Reason::NoAddress => Suspicion::NoAddress,
            Reason::RuleNotRead => Suspicion::RuleNotRead { written: docker()? },
            Reason::NotSelected(labels) => Suspicion::NotSelected {
                written: docker()?,
                labels: labels.clone(),
            },
            Reason::NotAllowed { why, remedy } => Suspicion::LeftOut {
                cause: "not_allowed",
                why: why.clone(),
                remedy,
            },
            Reason::BadName(text) => Suspicion::BadName { text: text.clone() },
            Reason::WrongLabel(label, _) if label == "VIRTUAL_HOST" => Suspicion::LeftOut {
                cause: "wrong_label",
                why: "its VIRTUAL_HOST is a label".to_owned(),
                remedy: "Make VIRTUAL_HOST an environment variable, which names_of nginx-proxy \
                         reads.",
            },
            Reason::WrongLabel(label, right) if label.starts_with("external-dns.io/hostname") => {
                Suspicion::OnlyPublished {
                    right: right.clone(),
                }
            }
            Reason::WrongLabel(label, right) => Suspicion::WrongLabel {
                label: label.clone(),
                right: right.clone(),
            },
        })
    }

    /// Looks for who had the name, and for names that are like it.
    async fn look_around(&self, survey: Survey, facts: &mut Facts) {
        let name = self.trace.asked.clone();
        facts.gone = self.shared.builder.turnover().gone(&name).map(|dated| {
            let source = &dated.change.source;
            Gone {
                owner: owner(source, self.host),
                ago: since(dated.time),
                is_member_away: is_away(self.shared, source),
            }
        });
        let looked = tokio::task::spawn_blocking(move || around(&name, &survey));
        if let Ok((close, has_siblings)) = looked.await {
            facts.close = close;
            let away = self.block.and_then(|block| self.layout.docker_away(block));
            facts.docker_away = away.filter(|_| has_siblings).map(since);
        }
    }
}
