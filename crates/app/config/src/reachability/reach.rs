//! Predicts which stages of a server block queries can reach.
//!
//! The prediction uses sample names: every zone that is mentioned anywhere in the block. A zone and
//! the names just below it lie within the same zones, so no other names need to be tested. If the
//! configuration is inconclusive, a stage is considered reachable.
//!
//! Testing each sample against each stage is quadratic. In a large block, only `forward` directives
//! are checked, each with one lookup of its ancestor zones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use portolan_basic::rewrite::{NameMatch, NameRewrite, RewriteAction};
use portolan_basic::template::Template;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::source::{LocalDataKind, SourceDescription};
use portolan_corefile::zone::{ancestors, list};
use portolan_forward::ForwardConfig;
use portolan_proto::{Class, Name, Qname, Rtype};

use super::{StageReachability, reached};
use crate::directive::{DirectiveOccurrence, ServerBlock};

/// The number of zones and directives above which a server block is too large to check reachability
/// with sample query names.
const MAX_SAMPLED: usize = 500;

/// The queries that pass a zone without `fallthrough`.
const ZONE_LOOKUPS: &str = "CNAME targets and delegations of a local zone";

/// The queries that pass a source of names without `fallthrough`, if a record says so.
const PUBLIC_NAMES: &str = "names that are kept public";

/// A model of how far queries get through the stages of a server block.
pub(super) struct StageReachabilityModel<'a> {
    block: &'a ServerBlock,
    /// The stages that answer from local data, in order.
    pub(super) sources: &'a [Located<SourceDescription>],
    /// The sample query names used to test which directives are reachable. Queries for each of them
    /// can arrive at the server block.
    samples: BTreeSet<Name>,
    /// For each zone, the index of the first `forward` that never passes a query on. `None` unless
    /// the server block is too large to check with sample names.
    large: Option<BTreeMap<&'a Name, usize>>,
}

impl<'a> StageReachabilityModel<'a> {
    /// Builds the model of a server block and its [sources](ServerBlock::sources).
    pub(super) fn new(block: &'a ServerBlock, sources: &'a [Located<SourceDescription>]) -> Self {
        let size =
            block.mentioned_zones(sources).count() + block.basic.rewrite.len() + sources.len();
        if size > MAX_SAMPLED {
            // Iterate in reverse, because the last of equal keys wins.
            let keepers = block
                .forward
                .iter()
                .enumerate()
                .rev()
                .filter(|(_, forward)| forward.except.is_empty() && !may_try_next_forward(forward));
            let first = keepers
                .flat_map(|(index, forward)| forward.zones().map(move |zone| (zone, index)))
                .collect();
            return Self {
                block,
                sources,
                samples: BTreeSet::from([Name::root()]),
                large: Some(first),
            };
        }
        let is_routed = |name: &&Name| {
            block.zones().any(|zone| name.is_within(zone)) && !block.shadowed.contains_key(*name)
        };
        let mut samples: BTreeSet<Name> = block
            .mentioned_zones(sources)
            .filter(is_routed)
            .cloned()
            .collect();
        // A rewritten query stays in its block, whatever its new name is.
        for target in block
            .basic
            .rewrite
            .iter()
            .filter_map(|it| rewrite_target(&it.action))
        {
            let below = block
                .mentioned_zones(sources)
                .filter(|name| name.is_within(&target));
            samples.extend(below.cloned());
            samples.insert(target);
        }
        Self {
            block,
            sources,
            samples,
            large: None,
        }
    }

    /// Determines whether queries can reach a source.
    pub(super) fn check_source(&self, source: &Located<SourceDescription>) -> StageReachability {
        let stage = reached(
            source.name,
            &source.position,
            source_note(source, &self.samples),
        );
        // Sources also feed zones, publishers, other members and CNAME targets, so they can be
        // useful even if no query for their names arrives. Only zone directives are checked.
        if !source.kind.only_serves_listed_zones() || self.large.is_some() {
            return stage;
        }
        // The transfer of a zone is answered before any template.
        if !self.block.transfer.is_empty() && self.samples.iter().any(|name| covers(source, name)) {
            return stage;
        }
        self.check_arrival(stage, &|name| covers(source, name))
    }

    /// Determines whether queries can reach a directive that runs after those with local data and
    /// handles the names selected by `handles`.
    pub(super) fn check_stage(
        &self,
        name: &'static str,
        position: &SourcePosition,
        note: String,
        handles: impl Fn(&Name) -> bool,
    ) -> StageReachability {
        if self.large.is_some() {
            return reached(name, position, note);
        }
        let stage = self.check_arrival(reached(name, position, note), &handles);
        let taken: Vec<&Name> = self
            .samples
            .iter()
            .filter(|name| handles(name) && self.final_template(name).is_none())
            .collect();
        if taken
            .iter()
            .any(|name| self.blockers(name).next().is_none())
        {
            return stage;
        }
        let Some(blocker) = taken.iter().find_map(|name| self.blockers(name).next()) else {
            return stage;
        };
        let held = format!(
            "'{}' at {} has no fallthrough for these names, so queries for unknown names stop \
             there",
            blocker.name, blocker.position
        );
        let is_in_zone = |name: &&Name| {
            self.blockers(name)
                .any(|source| source.kind.answers_as_zone())
        };
        let is_held_only_by_zones = |name: &&Name| {
            self.blockers(name)
                .all(|source| source.kind.answers_as_zone())
        };
        let only = |queries: &str| reached(name, position, format!("{queries} only: {held}"));
        if taken.iter().all(is_in_zone) {
            return only(ZONE_LOOKUPS);
        }

        // A name that is kept public needs no `fallthrough`, but it must not be in a zone.
        let gets_public_names = taken
            .iter()
            .any(|name| !is_in_zone(name) && self.may_be_kept_public(name));
        let with_public_names = |queries: &str| {
            if gets_public_names {
                only(&format!("{PUBLIC_NAMES}, and {queries}"))
            } else {
                only(queries)
            }
        };
        let blockers = self.list_blockers(taken.iter().find(|it| !is_in_zone(it)).copied());
        let remedy = if gets_public_names {
            format!("Add fallthrough to {blockers}.")
        } else {
            format!("Add fallthrough to {blockers}, or remove {name}.")
        };
        if taken.iter().any(|name| self.passes_as_reverse(name)) {
            let is_intended = taken.iter().all(|name| is_reverse(name));
            return StageReachability {
                remedy: (!is_intended).then_some(remedy),
                ..with_public_names("reverse (PTR) queries")
            };
        }
        if taken.iter().any(is_held_only_by_zones) {
            return with_public_names(ZONE_LOOKUPS);
        }
        if gets_public_names {
            return StageReachability {
                remedy: Some(remedy),
                ..with_public_names("CNAME targets")
            };
        }
        never_reached(stage, held, remedy)
    }

    /// Determines whether queries can reach a `forward`, given the `earlier` ones.
    pub(super) fn check_forward(
        &self,
        forward: &Located<ForwardConfig>,
        earlier: &[Located<ForwardConfig>],
    ) -> StageReachability {
        let keeps = |other: &ForwardConfig, name: &Name| {
            covers_all(other, name) && !may_try_next_forward(other)
        };
        let left =
            |name: &Name| covers_any(forward, name) && !earlier.iter().any(|it| keeps(it, name));
        let names = if forward.is_for_single_labels() {
            "names without a dot".to_owned()
        } else {
            format!("names within {}", forward.from)
        };
        let note = match forward.merged.len() {
            _ if forward.from.is_root() => "forwards queries for all names".to_owned(),
            0 => format!("forwards queries for {names}"),
            more => format!("forwards queries for {names} and {more} more zones"),
        };
        let taker = if let Some(first) = &self.large {
            ancestors(&forward.from)
                .filter_map(|zone| first.get(&zone).copied())
                .min()
                .and_then(|index| earlier.get(index))
        } else {
            let first_taker = self
                .samples
                .iter()
                .filter(|name| covers_any(forward, name))
                .find_map(|name| earlier.iter().find(|it| keeps(it, name)));
            match first_taker {
                Some(taker) if !self.samples.iter().any(left) => Some(taker),
                _ => None,
            }
        };
        if let Some(taker) = taker {
            let (from, at) = match taker.merged_zone_of(&forward.from) {
                Some(zone) => (&zone.value, &zone.position),
                None => (&taker.from, &taker.position),
            };
            let remedy = if *from == forward.from {
                format!("Move its upstreams to the forward at {at}, and remove it.")
            } else {
                format!("Move it above the forward at {at}: the first match is used.")
            };
            let stage = reached("forward", &forward.position, note);
            let cause = format!("'forward {from}' at {at} already handles its names");
            return never_reached(stage, cause, remedy);
        }
        let mut stage = self.check_stage("forward", &forward.position, note, left);
        if stage.remedy.is_none()
            && let Some(zone) = self.zone_in_the_way(forward, &left)
        {
            stage.remedy = Some(format!(
                "Remove this forward, or give the zone of {} at {} another name. To add single \
                 names to those of the upstream, use custom-records instead of a zone.",
                zone.name, zone.position
            ));
        }
        // A DS query goes to the block with the shortest zone other than the root.
        let is_parent =
            |zone: &Name| !zone.is_root() && *zone != forward.from && forward.from.is_within(zone);
        if !stage.reached
            && self.block.shadowed.contains_key(&forward.from)
            && self.block.zones().any(is_parent)
        {
            stage.reached = true;
            stage.note = format!("DS queries only: {}", stage.note);
        }
        stage
    }

    /// Returns the zone that answers all names for which `forward` is meant. A `forward` for other
    /// names resolves the targets of aliases, and one within a zone file may serve a delegation.
    fn zone_in_the_way(
        &self,
        forward: &ForwardConfig,
        is_left: &dyn Fn(&Name) -> bool,
    ) -> Option<&'a Located<SourceDescription>> {
        let mut names = self.samples.iter().filter(|name| is_left(name));
        let is_stopped =
            self.large.is_none() && names.all(|name| self.blockers(name).next().is_some());
        if !is_stopped {
            return None;
        }
        self.blockers(&forward.from).find(|source| {
            let may_delegate = matches!(
                source.kind,
                LocalDataKind::ZoneFile | LocalDataKind::Secondary
            ) && !source.zones.contains(&forward.from);
            source.kind.answers_as_zone() && !may_delegate
        })
    }

    /// Determines whether queries can reach a stage that runs after all `forward` directives.
    pub(super) fn check_last(&self, found: &DirectiveOccurrence<'_>) -> StageReachability {
        let forwards = &self.block.forward;
        let is_left = |name: &Name| !forwards.iter().any(|forward| covers_all(forward, name));
        let stage = self.check_stage(found.name, found.position, found.note.clone(), is_left);
        let taker = self
            .samples
            .iter()
            .find_map(|name| forwards.iter().find(|forward| forward.covers(name)));
        match taker {
            Some(forward) if self.large.is_none() && !self.samples.iter().any(is_left) => {
                let at = &forward.position;
                let remedy = format!("Remove {}, or narrow the forward at {at}.", found.name);
                never_reached(
                    stage,
                    format!("'forward' at {at} already handles every name"),
                    remedy,
                )
            }
            _ => stage,
        }
    }

    /// Marks `stage` as unreachable if every name that it handles is routed to another server block
    /// or answered by a `template` directive first.
    fn check_arrival(
        &self,
        stage: StageReachability,
        handles: &dyn Fn(&Name) -> bool,
    ) -> StageReachability {
        let name = stage.name;
        let taken = || self.samples.iter().filter(|name| handles(name));
        if taken().any(|name| self.final_template(name).is_none()) {
            return stage;
        }
        let (cause, remedy) = if let Some(template) = taken().find_map(|it| self.final_template(it))
        {
            let at = &template.position;
            (
                format!("'template' at {at} answers all of its names"),
                format!("Add match and fallthrough to the template at {at}, or remove {name}."),
            )
        } else if let Some((_, other)) = self.block.shadowed.iter().find(|(it, _)| handles(it)) {
            let at = &other.position;
            (
                format!("the server block at {at} receives all queries for its names"),
                format!("Move {name} to the server block at {at}, or remove it."),
            )
        } else {
            (
                "its zones are outside the zones of this server block".to_owned(),
                format!("Add the zone of {name} to the server block, or remove {name}."),
            )
        };
        never_reached(stage, cause, remedy)
    }

    /// Returns the `template` directive that answers every query for `name`, so that none reaches
    /// later directives, if there is one.
    fn final_template(&self, name: &Name) -> Option<&'a Located<Template>> {
        let templates = &self.block.basic.template;
        // The target of an alias is looked up in the later stages.
        let mut records = templates.iter().flat_map(|template| &template.records);
        if records.any(|record| record.text.to_ascii_uppercase().contains("CNAME")) {
            return None;
        }
        templates.iter().find(|template| {
            let is_for_all_queries =
                template.rtype.is_none() && template.class.is_none_or(|class| class == Class::IN);
            let is_final = template.patterns.is_empty() || template.fallthrough.is_none();
            is_for_all_queries && is_final && template.zones.iter().any(|zone| name.is_within(zone))
        })
    }

    /// Returns the directives with local data that end a query for `name`, instead of falling
    /// through, if they have no record for it.
    fn blockers(&self, name: &Name) -> impl Iterator<Item = &'a Located<SourceDescription>> {
        let deciding = self.deciding_zone_source(name);
        let deciding_depth =
            deciding.and_then(|index| closest_zone_depth(&self.sources[index], name));
        let name = name.clone();
        let qname = Qname::from(&name);
        self.sources
            .iter()
            .enumerate()
            .filter(move |(index, source)| match source.kind {
                // Its records are part of a zone, which a zone below it replaces.
                LocalDataKind::ZonePlugin => closest_zone_depth(source, &name) >= deciding_depth,
                kind => !kind.only_serves_listed_zones() || Some(*index) == deciding,
            })
            .map(|(_, source)| source)
            .filter(move |source| source.holds_back(&qname, Rtype::A))
    }

    /// Returns the index of the directive whose `fallthrough` applies to the zone that has `name`.
    /// Of nested zones only the closest answers, and of the directives for one zone the first decides.
    fn deciding_zone_source(&self, name: &Name) -> Option<usize> {
        self.sources
            .iter()
            .enumerate()
            .filter(|(_, source)| {
                source.kind.only_serves_listed_zones() || source.kind.has_zones_for_table()
            })
            .filter_map(|(index, source)| Some((index, closest_zone_depth(source, name)?)))
            .min_by_key(|(_, depth)| Reverse(*depth))
            .map(|(index, _)| index)
    }

    /// Returns whether all sources that end a query for `name` let it pass if its type is PTR.
    fn passes_as_reverse(&self, name: &Name) -> bool {
        let qname = Qname::from(name);
        self.blockers(name)
            .all(|source| !source.holds_back(&qname, Rtype::PTR))
    }

    /// Returns whether a source can leave `name`, or one below it, to the upstreams.
    fn may_be_kept_public(&self, name: &Name) -> bool {
        self.sources.iter().any(|source| {
            source.kind.has(|traits| traits.keeps_names_public) && covers(source, name)
        })
    }

    /// Lists the [blockers](Self::blockers) of `name` for a remedy.
    fn list_blockers(&self, name: Option<&Name>) -> String {
        let locations: Vec<String> = name
            .into_iter()
            .flat_map(|name| self.blockers(name))
            .map(|blocker| format!("{} at {}", blocker.name, blocker.position))
            .collect();
        locations.join(" and to ")
    }
}

/// Returns whether a name lies within one of the zones of a source.
fn covers(source: &SourceDescription, name: &Name) -> bool {
    closest_zone_depth(source, name).is_some()
}

/// Returns the label count of the source's closest zone that contains `name`, or `None` if there is
/// none.
fn closest_zone_depth(source: &SourceDescription, name: &Name) -> Option<usize> {
    source
        .zones
        .iter()
        .filter(|zone| name.is_within(zone))
        .map(Name::label_count)
        .max()
}

/// Describes what a source does with unknown names, given the sample names that reach it.
fn source_note(source: &SourceDescription, samples: &BTreeSet<Name>) -> String {
    match (source.kind, &source.fallthrough) {
        (LocalDataKind::Table(traits), _) if let Some(note) = traits.note => note.to_owned(),
        (LocalDataKind::ZoneDirectory, _) => {
            "answers for the zones in its directory; other names fall through".to_owned()
        }
        (_, Some(fall)) if fall.zones == [Name::root()] => "unknown names fall through".to_owned(),
        (_, Some(fall)) => format!("unknown names within {} fall through", list(&fall.zones)),
        (_, None) if samples.iter().all(|name| covers(source, name)) => {
            "no fallthrough: queries that no source or zone of this block answers stop here"
                .to_owned()
        }
        (_, None) => format!(
            "no fallthrough within {}: queries that no source or zone of this block answers \
             stop here; other names fall through",
            list(&source.zones)
        ),
    }
}

/// Returns a zone that contains every name that a `rewrite` rule can put in place of the query
/// name.
fn rewrite_target(action: &RewriteAction) -> Option<Name> {
    let RewriteAction::Name(NameRewrite { from, to, .. }) = action else {
        return None;
    };
    let zone = match from {
        NameMatch::Exact(_) => to.as_str(),
        // The first label of a suffix may continue a label of the query name.
        NameMatch::Suffix(_) => to.split_once('.').map_or(".", |(_, rest)| rest),
        NameMatch::Prefix(_) | NameMatch::Substring(_) | NameMatch::Pattern(_) => ".",
    };
    Some(zone.parse().unwrap_or_else(|_| Name::root()))
}

/// Returns whether `forward` handles a sample name and also the names just below it.
fn covers_all(forward: &ForwardConfig, name: &Name) -> bool {
    forward.covers(name) && covers_names_below(forward, name)
}

/// Returns whether `forward` handles a sample name or the names just below it.
fn covers_any(forward: &ForwardConfig, name: &Name) -> bool {
    forward.covers(name) || covers_names_below(forward, name)
}

/// Returns whether `forward` handles the names just below `name`. This can differ from `name` itself,
/// because `except` spares the directive's own name, and `single-label` matches no longer names.
fn covers_names_below(forward: &ForwardConfig, name: &Name) -> bool {
    let is_in_zone = name.is_within(&forward.from) || forward.merged_zone_of(name).is_some();
    is_in_zone && !forward.except.iter().any(|zone| name.is_within(zone))
}

fn may_try_next_forward(forward: &ForwardConfig) -> bool {
    !forward.next.is_empty() || forward.next_on_nodata
}

fn is_reverse(name: &Name) -> bool {
    name.labels().last() == Some(b"arpa") && !name.as_wire().ends_with(b"\x04home\x04arpa\0")
}

fn never_reached(stage: StageReachability, cause: String, remedy: String) -> StageReachability {
    StageReachability {
        note: cause,
        reached: false,
        remedy: Some(remedy),
        ..stage
    }
}
