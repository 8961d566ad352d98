//! The `file` and `auto` directives: their zone files, read and followed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use anyhow::Context as _;
use portolan_config as config;
use portolan_config::{Position, ServerBlock};
use portolan_files::zones::{Config, Finding, Naming, ZoneTask, examine};
use portolan_proto::Name;
use portolan_zone::Zones;
use regex::Regex;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::{Given, Numbering};
use crate::place::Place;
use crate::translate;

/// The zone files that are followed. A reload keeps those of a directive that did not
/// change, with what they served last.
pub(super) struct ZoneFiles {
    running: Mutex<Index>,
    /// The tasks that follow them.
    tasks: TaskTracker,
    /// Ends them all.
    stop: CancellationToken,
}

/// The directives whose files are followed, by their zones.
#[derive(Default)]
struct Index {
    by_zones: BTreeMap<Vec<Name>, Vec<Weak<Running>>>,
    /// The number of insertions after which the entries of ended directives are removed.
    until_cleanup: usize,
}

/// The zone files of one directive.
struct Running {
    /// What they were made from.
    directive: Directive,
    /// Their zones.
    zones: watch::Receiver<Zones>,
    /// Ends the task that follows them.
    _stop: DropGuard,
}

/// What zone files are made from; the same again has the same files.
#[derive(Clone, Debug, PartialEq)]
enum Directive {
    /// `file`.
    File(config::ZoneFile),
    /// `auto`.
    Auto(config::ZoneDirectory),
}

// === impl ZoneFiles ===

impl ZoneFiles {
    /// Follows none yet.
    pub(super) fn new(tasks: &TaskTracker, stop: &CancellationToken) -> Self {
        Self {
            running: Mutex::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        }
    }

    /// The zones of a block's directives, the first one first.
    pub(super) async fn of(&self, block: &ServerBlock) -> anyhow::Result<Vec<Given>> {
        let mut given = Vec::new();
        for (directive, place) in directives(block) {
            let running = self.follow(directive).await;
            let running = running.with_context(|| place.to_string())?;
            given.push(Given {
                plugin: running.directive.files().plugin,
                zones: running.zones.clone(),
                numbering: Numbering::Origin,
                fallthrough: Vec::new(),
                _origin: running,
            });
        }
        for (given, file) in given.iter_mut().zip(&block.file) {
            let fallthrough = translate::fallthrough(file.fallthrough.as_ref());
            let zones = file.zones.iter().cloned();
            let fallthrough = zones.map(|zone| (zone, fallthrough.clone()));
            given.fallthrough = fallthrough.collect();
        }
        Ok(given)
    }

    /// The files of a directive: those that are followed already, or new ones.
    async fn follow(&self, directive: Directive) -> anyhow::Result<Arc<Running>> {
        let known = self.index().get(&directive);
        if let Some(known) = known {
            return Ok(known);
        }
        let stop = self.stop.child_token();
        let task = ZoneTask::start(directive.files(), &self.tasks, stop.clone());
        let running = Arc::new(Running {
            zones: task.await?,
            directive,
            _stop: stop.drop_guard(),
        });
        self.index().insert(&running);
        Ok(running)
    }

    fn index(&self) -> MutexGuard<'_, Index> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Index ===

impl Index {
    fn get(&self, directive: &Directive) -> Option<Arc<Running>> {
        let same_zones = self.by_zones.get(directive.zones())?.iter();
        let mut running = same_zones.filter_map(Weak::upgrade);
        running.find(|it| it.directive == *directive)
    }

    fn insert(&mut self, running: &Arc<Running>) {
        if self.until_cleanup == 0 {
            self.by_zones.retain(|_, entries| {
                entries.retain(|it| it.strong_count() > 0);
                !entries.is_empty()
            });
            self.until_cleanup = self.by_zones.len() + 1;
        }
        self.until_cleanup -= 1;
        let zones = running.directive.zones().to_vec();
        let same_zones = self.by_zones.entry(zones).or_default();
        same_zones.push(Arc::downgrade(running));
    }
}

// === impl Directive ===

impl Directive {
    fn zones(&self) -> &[Name] {
        match self {
            Self::File(file) => &file.zones,
            Self::Auto(auto) => &auto.zones,
        }
    }

    /// Its files.
    fn files(&self) -> Config {
        match self {
            Self::File(file) => Config {
                plugin: "file",
                path: file.path.to_string_lossy().into_owned(),
                naming: Naming::Fixed(file.zones.clone()),
                reload: file.reload,
            },
            Self::Auto(auto) => Config {
                plugin: "auto",
                path: auto.path.to_string_lossy().into_owned(),
                naming: naming(auto),
                reload: auto.reload,
            },
        }
    }
}

/// The directives of a block that have zone files, and where they stand. The first that
/// has a zone counts.
fn directives(block: &ServerBlock) -> impl Iterator<Item = (Directive, Place)> {
    let files = block.file.iter().map(|file| {
        // What goes on is a matter of the stage.
        let directive = config::ZoneFile {
            fallthrough: None,
            ..file.value.clone()
        };
        (Directive::File(directive), Place::of("file", file))
    });
    let directories = block.auto.iter().map(|auto| {
        let directive = Directive::Auto(auto.value.clone());
        (directive, Place::of("auto", auto))
    });
    files.chain(directories)
}

/// How the files of a directory tell their zones.
fn naming(auto: &config::ZoneDirectory) -> Naming {
    // The pattern compiled when the configuration was read.
    let pattern = Regex::new(&auto.pattern).ok();
    let template = auto.template.replace('{', "${");
    let zones = auto.zones.clone();
    Naming::ByFile(Arc::new(move |file| {
        let mut zone = String::new();
        pattern
            .as_ref()?
            .captures(file)?
            .expand(&template, &mut zone);
        let zone: Name = zone.parse().ok()?;
        zones.iter().any(|own| zone.is_within(own)).then_some(zone)
    }))
}

/// Reads the zone files of a block once, and tells what is wrong with them, each with the
/// position of its directive.
pub(crate) fn check(block: &ServerBlock) -> Vec<(Finding, &Position)> {
    let files = block
        .file
        .iter()
        .map(|it| (Directive::File(it.value.clone()), &it.position));
    let directories = block
        .auto
        .iter()
        .map(|it| (Directive::Auto(it.value.clone()), &it.position));
    let mut findings = Vec::new();
    for (directive, position) in files.chain(directories) {
        findings.extend(
            examine(&directive.files())
                .into_iter()
                .map(|it| (it, position)),
        );
    }
    findings
}
