//! The `file` and `auto` directives: loading and watching their zone files.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::Weak;

use anyhow::Context as _;
use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_config::SourcePosition;
use portolan_files::zones::ZoneFileConfig;
use portolan_files::zones::ZoneFileFinding;
use portolan_files::zones::ZoneFileTask;
use portolan_files::zones::ZoneNaming;
use portolan_files::zones::examine;
use portolan_proto::Name;
use portolan_zone::ZoneMap;
use regex::Regex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::sync::DropGuard;
use tokio_util::task::TaskTracker;

use super::DirectiveZones;
use super::SerialSource;
use crate::translate;
use portolan_corefile::location::ConfigLocation;

/// The running `file` and `auto` directives. A reload keeps an unchanged directive running, with
/// the zones that it last served.
pub(super) struct ZoneFileTasks {
    running: Mutex<ZoneFileIndex>,
    /// Tracks the tasks that watch the files.
    tasks: TaskTracker,
    /// Cancels all those tasks.
    stop: CancellationToken,
}

/// The running zone file directives, indexed by their zones.
#[derive(Default)]
struct ZoneFileIndex {
    by_zones: BTreeMap<Vec<Name>, Vec<Weak<RunningZoneFiles>>>,
    /// The number of insertions after which the entries of ended directives are removed.
    until_cleanup: usize,
}

/// A running `file` or `auto` directive and its loaded zones.
struct RunningZoneFiles {
    directive: ZoneFileDirective,
    zones: watch::Receiver<ZoneMap>,
    /// Cancels the task that watches the files when dropped.
    _stop: DropGuard,
}

/// The settings of a `file` or `auto` directive. Directives with equal settings share one task.
#[derive(Clone, Debug, PartialEq)]
enum ZoneFileDirective {
    File(config::ZoneFile),
    Auto(config::ZoneDirectory),
}

impl ZoneFileTasks {
    pub(super) fn new(tasks: &TaskTracker, stop: &CancellationToken) -> Self {
        Self {
            running: Mutex::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        }
    }

    /// Returns the zones of a block's `file` and `auto` directives, in order of precedence.
    pub(super) async fn for_block(
        &self,
        block: &ServerBlock,
    ) -> anyhow::Result<Vec<DirectiveZones>> {
        let mut provided = Vec::new();
        for (directive, location) in directives(block) {
            let running = self.reuse_or_start(directive).await;
            let running = running.with_context(|| location.to_string())?;
            provided.push(DirectiveZones {
                plugin: running.directive.files().plugin,
                zones: running.zones.clone(),
                serial_source: SerialSource::Origin,
                fallthrough: Vec::new(),
                _origin: running,
            });
        }
        for (provided, file) in provided.iter_mut().zip(&block.file) {
            let fallthrough = translate::fallthrough(file.fallthrough.as_ref());
            let zones = file.zones.iter().cloned();
            let fallthrough = zones.map(|zone| (zone, fallthrough.clone()));
            provided.fallthrough = fallthrough.collect();
        }
        Ok(provided)
    }

    /// Returns the running task for an equal directive, or loads the files and starts one.
    async fn reuse_or_start(
        &self,
        directive: ZoneFileDirective,
    ) -> anyhow::Result<Arc<RunningZoneFiles>> {
        let known = self.index().get(&directive);
        if let Some(known) = known {
            return Ok(known);
        }
        let stop = self.stop.child_token();
        let task = ZoneFileTask::start(directive.files(), &self.tasks, stop.clone());
        let running = Arc::new(RunningZoneFiles {
            zones: task.await?,
            directive,
            _stop: stop.drop_guard(),
        });
        self.index().insert(&running);
        Ok(running)
    }

    fn index(&self) -> MutexGuard<'_, ZoneFileIndex> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ZoneFileIndex {
    fn get(&self, directive: &ZoneFileDirective) -> Option<Arc<RunningZoneFiles>> {
        let same_zones = self.by_zones.get(directive.zones())?.iter();
        let mut running = same_zones.filter_map(Weak::upgrade);
        running.find(|it| it.directive == *directive)
    }

    fn insert(&mut self, running: &Arc<RunningZoneFiles>) {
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

impl ZoneFileDirective {
    fn zones(&self) -> &[Name] {
        match self {
            Self::File(file) => &file.zones,
            Self::Auto(auto) => &auto.zones,
        }
    }

    /// Returns the loader configuration for the directive's files.
    fn files(&self) -> ZoneFileConfig {
        match self {
            Self::File(file) => ZoneFileConfig {
                plugin: "file",
                path: file.path.to_string_lossy().into_owned(),
                naming: ZoneNaming::Fixed(file.zones.clone()),
                reload: file.reload,
            },
            Self::Auto(auto) => ZoneFileConfig {
                plugin: "auto",
                path: auto.path.to_string_lossy().into_owned(),
                naming: naming(auto),
                reload: auto.reload,
            },
        }
    }
}

/// Returns a block's `file` and `auto` directives with their locations, in order of precedence.
fn directives(block: &ServerBlock) -> impl Iterator<Item = (ZoneFileDirective, ConfigLocation)> {
    let files = block.file.iter().map(|file| {
        // Fallthrough is handled by the stage, so it must not distinguish directives here.
        let directive = config::ZoneFile {
            fallthrough: None,
            ..file.value.clone()
        };
        (
            ZoneFileDirective::File(directive),
            ConfigLocation::directive("file", file),
        )
    });
    let directories = block.auto.iter().map(|auto| {
        let directive = ZoneFileDirective::Auto(auto.value.clone());
        (directive, ConfigLocation::directive("auto", auto))
    });
    files.chain(directories)
}

/// Returns the rule that derives zone names from the file names of an `auto` directory.
fn naming(auto: &config::ZoneDirectory) -> ZoneNaming {
    // The pattern was already validated when the configuration was loaded.
    let pattern = Regex::new(&auto.pattern).ok();
    let template = auto.template.replace('{', "${");
    let zones = auto.zones.clone();
    ZoneNaming::ByFile(Arc::new(move |file| {
        let mut zone = String::new();
        pattern
            .as_ref()?
            .captures(file)?
            .expand(&template, &mut zone);
        let zone: Name = zone.parse().ok()?;
        zones.iter().any(|own| zone.is_within(own)).then_some(zone)
    }))
}

/// Reads a block's zone files once, and returns their errors and warnings, each with the position
/// of its directive.
pub(crate) fn check(block: &ServerBlock) -> Vec<(ZoneFileFinding, &SourcePosition)> {
    let files = block
        .file
        .iter()
        .map(|it| (ZoneFileDirective::File(it.value.clone()), &it.position));
    let directories = block
        .auto
        .iter()
        .map(|it| (ZoneFileDirective::Auto(it.value.clone()), &it.position));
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
