//! The order in which the stages of a block are asked, and which of them can
//! be reached at all.
//!
//! The order is fixed; the order of the text counts only among several
//! `forward`. The names that hosts, file, auto, zone, docker-cluster and traefik-externals
//! know are answered there. A name that none of them knows goes on only if each of
//! them that is in charge of it lets it fall through.
//!
//! Whether a stage can be reached is decided on samples: every zone that is
//! mentioned anywhere in the block. A zone and the names just below it are
//! within the same zones, so no other names need to be looked at.

use std::collections::BTreeSet;
use std::slice;

use portolan_proto::Name;

use crate::directive::Occurrence;
use crate::directive::Role;
use crate::directive::ServerBlock;
use crate::directive::fallthrough::Fallthrough;
use crate::directive::forward::Forward;
use crate::position::Located;
use crate::position::Position;
use crate::zone::list;

/// One stage of a server block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StageInfo {
    /// The directive.
    pub name: &'static str,
    /// Where it is written.
    pub position: Position,
    /// What it does here, or why it cannot be reached.
    pub note: String,
    /// Whether any query can reach it.
    pub reached: bool,
}

/// A stage that knows names itself.
struct LocalStage<'a> {
    /// The directive.
    name: &'static str,
    /// Where it is written.
    position: &'a Position,
    /// The zones it is in charge of.
    zones: &'a [Name],
    /// Which unknown names go on.
    fallthrough: Option<&'a Fallthrough>,
    /// Which names go on all the same.
    passes: Passes,
}

/// Which names go past a local stage whatever its `fallthrough` says.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Passes {
    /// None.
    Nothing,
    /// Unknown addresses (PTR).
    Reverse,
    /// Names that a zone leads to: by an alias, or below a delegation.
    Onward,
    /// Those in none of the zones it has now.
    Elsewhere,
}

/// What decides whether a name gets past the local stages.
struct Route<'a> {
    /// The local stages.
    locals: Vec<LocalStage<'a>>,
    /// Names to try, all within the block.
    samples: BTreeSet<&'a Name>,
}

// === impl ServerBlock ===

impl ServerBlock {
    /// Whether any directive of the block answers queries. If none does,
    /// they are refused.
    pub fn answers(&self) -> bool {
        let has_names = !Route::of(self, &[]).locals.is_empty();
        let answers = |found: &Occurrence<'_>| matches!(found.role, Role::First | Role::Last);
        has_names || !self.forward.is_empty() || self.occurrences().iter().any(answers)
    }

    /// The names of the directives that handle queries, as CoreDNS counts them, each once.
    pub fn handlers(&self) -> BTreeSet<&'static str> {
        let is_off = |name| name == "traefik-externals" && !has_traefik(self);
        let found = self.occurrences().into_iter();
        let handlers = found.filter(|found| found.role != Role::Setting);
        let names = handlers.map(|found| found.name);
        names.filter(|name| !is_off(*name)).collect()
    }

    /// The stages in the order they are asked.
    pub fn stages(&self) -> Vec<StageInfo> {
        let root = Name::root();
        let route = Route::of(self, slice::from_ref(&root));
        let occurrences = self.occurrences();
        let with = |role| occurrences.iter().filter(move |found| found.role == role);
        let mut stages = Vec::new();
        for found in with(Role::Around) {
            let note = format!("around: {}", found.note);
            stages.push(reached(found.name, found.position, note));
        }
        for found in with(Role::First) {
            stages.push(reached(found.name, found.position, found.note.clone()));
        }
        self.push_fixed(&route, &mut stages);
        for found in with(Role::Last) {
            stages.push(self.judge_last(found, &route));
        }
        stages
    }

    /// Adds the stages that answer from a table, a cache or upstreams.
    fn push_fixed(&self, route: &Route<'_>, stages: &mut Vec<StageInfo>) {
        for local in &route.locals {
            let note = local.describe(&route.samples);
            stages.push(reached(local.name, local.position, note));
        }
        if let Some(traefik) = &self.traefik_externals
            && !traefik.enabled
        {
            let note = "switched off by TRAEFIK_EXTERNALS_ENABLED".to_owned();
            stages.push(StageInfo {
                reached: false,
                ..reached("traefik-externals", &traefik.position, note)
            });
        }
        if let Some(cache) = &self.cache {
            let covers = |name: &Name| cache.zones.iter().any(|zone| name.is_within(zone));
            let note = if self.forward.is_empty() {
                "nothing behind it is worth keeping".to_owned()
            } else {
                format!("keeps what is forwarded within {}", list(&cache.zones))
            };
            stages.push(route.judge("cache", &cache.position, note, covers));
        }
        for (index, forward) in self.forward.iter().enumerate() {
            let earlier = self.forward.get(..index).unwrap_or_default();
            stages.push(route.judge_forward(forward, earlier));
        }
    }

    /// Tells whether a stage behind the upstreams is reached.
    fn judge_last(&self, found: &Occurrence<'_>, route: &Route<'_>) -> StageInfo {
        let is_left = |name: &Name| !self.forward.iter().any(|forward| forward.covers(name));
        let note = found.note.clone();
        let mut stage = route.judge(found.name, found.position, note, is_left);
        if !stage.reached
            && let Some(forward) = self.forward.first()
            && route.passed().next().is_some()
        {
            stage.note = format!("'forward' at {} takes every name", forward.position);
        }
        stage
    }

    /// Every zone that any stage mentions.
    fn mentioned(&self) -> impl Iterator<Item = &Name> {
        let hosts = self.hosts.iter().flat_map(|hosts| {
            hosts
                .zones
                .iter()
                .chain(hosts.fallthrough.iter().flat_map(|fall| &fall.zones))
        });
        let docker = self
            .docker_cluster
            .iter()
            .flat_map(|docker| docker.fallthrough.iter().flat_map(|fall| &fall.zones));
        let traefik = self
            .traefik_externals
            .iter()
            .flat_map(|traefik| traefik.fallthrough.iter().flat_map(|fall| &fall.zones));
        let file = self.file.iter().flat_map(|file| {
            let fallthrough = file.fallthrough.iter().flat_map(|fall| &fall.zones);
            file.zones.iter().chain(fallthrough)
        });
        let secondary = self.secondary.iter().flat_map(|secondary| {
            let fallthrough = secondary.fallthrough.iter().flat_map(|fall| &fall.zones);
            secondary.zones.iter().chain(fallthrough)
        });
        let gateways = self.answering_gateways().flat_map(|gateway| {
            let fallthrough = gateway.fallthrough.iter().flat_map(|fall| &fall.zones);
            gateway.zones.iter().chain(fallthrough)
        });
        let auto = self.auto.iter().flat_map(|auto| &auto.zones);
        let zone = self.zone.iter().flat_map(|zone| &zone.zones);
        let cache = self.cache.iter().flat_map(|cache| &cache.zones);
        let forward = self
            .forward
            .iter()
            .flat_map(|forward| slice::from_ref(&forward.from).iter().chain(&forward.except));
        self.zones()
            .chain(hosts)
            .chain(file)
            .chain(gateways)
            .chain(secondary)
            .chain(auto)
            .chain(zone)
            .chain(docker)
            .chain(traefik)
            .chain(cache)
            .chain(forward)
    }
}

// === impl LocalStage ===

impl LocalStage<'_> {
    /// Whether this stage is in charge of a name.
    fn has(&self, name: &Name) -> bool {
        self.zones.iter().any(|zone| name.is_within(zone))
    }

    /// Whether an unknown name goes past this stage.
    fn passes(&self, name: &Name) -> bool {
        self.passes == Passes::Elsewhere
            || !self.has(name)
            || self.fallthrough.is_some_and(|fall| fall.covers(name))
    }

    /// What becomes of unknown names, by samples of those that come here.
    fn describe(&self, samples: &BTreeSet<&Name>) -> String {
        match self.fallthrough {
            None if self.name == "pool" => "answers for the names of its pools".to_owned(),
            None if self.passes == Passes::Elsewhere => {
                "answers in the zones that its files are for; other names go on".to_owned()
            }
            Some(fall) => format!("unknown names within {} go on", list(&fall.zones)),
            None if samples.iter().all(|name| self.has(name)) => {
                "unknown names are decided here: no fallthrough".to_owned()
            }
            None => format!(
                "unknown names within {} are decided here: no fallthrough; others go on",
                list(self.zones)
            ),
        }
    }
}

// === impl Route ===

impl<'a> Route<'a> {
    /// Collects the local stages of a block. `everywhere` is the root zone.
    fn of(block: &'a ServerBlock, everywhere: &'a [Name]) -> Self {
        let mut locals = Vec::new();
        if let Some(hosts) = &block.hosts {
            locals.push(LocalStage {
                name: "hosts",
                position: &hosts.position,
                zones: &hosts.zones,
                fallthrough: hosts.fallthrough.as_ref(),
                passes: Passes::Reverse,
            });
        }
        locals.extend(block.pool.first().map(|pool| LocalStage {
            name: "pool",
            position: &pool.position,
            zones: &[],
            fallthrough: None,
            passes: Passes::Nothing,
        }));
        locals.extend(block.answering_gateways().map(|gateway| LocalStage {
            name: "k8s_gateway",
            position: &gateway.position,
            zones: &gateway.zones,
            fallthrough: gateway.fallthrough.as_ref(),
            passes: Passes::Onward,
        }));
        locals.extend(block.file.iter().map(|file| LocalStage {
            name: "file",
            position: &file.position,
            zones: &file.zones,
            fallthrough: file.fallthrough.as_ref(),
            passes: Passes::Onward,
        }));
        locals.extend(block.secondary.iter().map(|secondary| LocalStage {
            name: "secondary",
            position: &secondary.position,
            zones: &secondary.zones,
            fallthrough: secondary.fallthrough.as_ref(),
            passes: Passes::Onward,
        }));
        locals.extend(block.auto.iter().map(|auto| LocalStage {
            name: "auto",
            position: &auto.position,
            zones: &auto.zones,
            fallthrough: None,
            passes: Passes::Elsewhere,
        }));
        locals.extend(block.zone.iter().map(|zone| LocalStage {
            name: "zone",
            position: &zone.position,
            zones: &zone.zones,
            fallthrough: None,
            passes: Passes::Onward,
        }));
        if let Some(docker) = &block.docker_cluster {
            locals.push(LocalStage {
                name: "docker-cluster",
                position: &docker.position,
                zones: everywhere,
                fallthrough: docker.fallthrough.as_ref(),
                passes: Passes::Nothing,
            });
        }
        if let Some(traefik) = &block.traefik_externals
            && has_traefik(block)
        {
            locals.push(LocalStage {
                name: "traefik-externals",
                position: &traefik.position,
                zones: everywhere,
                fallthrough: traefik.fallthrough.as_ref(),
                passes: Passes::Nothing,
            });
        }
        let own: Vec<&Name> = block.zones().collect();
        let within = |name: &&Name| own.iter().any(|zone| name.is_within(zone));
        let samples = block.mentioned().filter(within).collect();
        Self { locals, samples }
    }

    /// The samples that get past every local stage.
    fn passed(&self) -> impl Iterator<Item = &'a Name> {
        self.samples
            .iter()
            .copied()
            .filter(|name| self.locals.iter().all(|l| l.passes(name)))
    }

    /// The first local stage that holds a name back, those apart that let
    /// such names pass.
    fn blocker(&self, name: &Name, passed: Option<Passes>) -> Option<&LocalStage<'a>> {
        let mut locals = self.locals.iter();
        locals.find(|local| !(local.passes(name) || passed == Some(local.passes)))
    }

    /// Tells whether a stage that takes some names is reached.
    fn judge(
        &self,
        name: &'static str,
        position: &Position,
        note: String,
        takes: impl Fn(&Name) -> bool,
    ) -> StageInfo {
        if self.passed().any(&takes) {
            return reached(name, position, note);
        }
        let taken: Vec<&Name> = self
            .samples
            .iter()
            .copied()
            .filter(|name| takes(name))
            .collect();
        let Some(blocker) = taken.iter().find_map(|sample| self.blocker(sample, None)) else {
            let note = "no name of this block is within its zones".to_owned();
            return StageInfo {
                reached: false,
                ..reached(name, position, note)
            };
        };
        let held = format!(
            "'{}' at {} decides unknown names: it has no fallthrough for them",
            blocker.name, blocker.position
        );
        for (passed, which) in [
            (Passes::Reverse, "reverse (PTR) queries"),
            (Passes::Onward, "names that a zone leads to"),
        ] {
            let is_free = |sample: &&Name| self.blocker(sample, Some(passed)).is_none();
            if taken.iter().any(is_free) {
                return reached(name, position, format!("{which} only: {held}"));
            }
        }
        StageInfo {
            reached: false,
            ..reached(name, position, held)
        }
    }

    /// Tells whether a `forward` is reached past those before it.
    fn judge_forward(&self, forward: &Located<Forward>, earlier: &[Located<Forward>]) -> StageInfo {
        let hands_over = |other: &Forward| !other.next.is_empty() || other.next_on_nodata;
        let left = |name: &Name| {
            forward.covers(name)
                && earlier
                    .iter()
                    .all(|other| !other.covers(name) || hands_over(other))
        };
        let note = format!("asks upstreams for names within {}", forward.from);
        let taker = earlier
            .iter()
            .find(|other| other.covers(&forward.from) && !hands_over(other));
        if let Some(taker) = taker
            && !self.samples.iter().any(|name| left(name))
        {
            let note = format!(
                "'forward {}' at {} takes its names",
                taker.from, taker.position
            );
            return StageInfo {
                reached: false,
                ..reached("forward", &forward.position, note)
            };
        }
        self.judge("forward", &forward.position, note, left)
    }
}

/// A stage that is reached.
fn reached(name: &'static str, position: &Position, note: String) -> StageInfo {
    StageInfo {
        name,
        position: position.clone(),
        note,
        reached: true,
    }
}

/// Whether the names of Traefik's files are served.
fn has_traefik(block: &ServerBlock) -> bool {
    let traefik = block.traefik_externals.as_ref();
    traefik.is_some_and(|traefik| traefik.enabled)
}

#[cfg(test)]
mod tests;
