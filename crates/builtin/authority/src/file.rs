//! The `file` and `auto` directives: loading and watching their zone files.

pub mod auto;
mod loader;
mod setup;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use anyhow::Context as _;
use parking_lot::Mutex;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_corefile::source::SourceDescription;
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_zone::ZoneMap;
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

use self::auto::ZoneDirectory;
pub use self::loader::ZoneFileDiagnostic;
use self::loader::{ZoneFileConfig, ZoneFileMapping, ZoneFileTask, examine};
pub use self::setup::{FORM, ZoneFile, setup};
use crate::directive_zones::{DirectiveZones, SerialSource};

/// The running `file` and `auto` directives. A reload keeps an unchanged directive running, with
/// the zones that it last served.
pub(crate) struct ZoneFileTasks {
    running: Mutex<ZoneFileIndex>,
    /// The tasks that watch the files.
    tasks: Tasks,
}

/// The running zone file directives, indexed by their zones.
#[derive(Default)]
struct ZoneFileIndex {
    by_zones: BTreeMap<Vec<Name>, Vec<Weak<RunningZoneFiles>>>,
    /// The number of insertions left until the entries of stopped directives are removed from the
    /// index.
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
    File(ZoneFile),
    Auto(ZoneDirectory),
}

/// A `file` or `auto` directive of a server block.
struct ConfiguredZoneFiles<'a> {
    directive: ZoneFileDirective,
    source: SourceDescription,
    position: &'a SourcePosition,
}

impl ZoneFileTasks {
    pub(crate) fn new(tasks: &Tasks) -> Self {
        Self {
            running: Mutex::default(),
            tasks: tasks.clone(),
        }
    }

    /// Returns the zones of a block's `file` and `auto` directives, in order of precedence.
    pub(crate) async fn for_block(
        &self,
        files: &[Located<ZoneFile>],
        directories: &[Located<ZoneDirectory>],
    ) -> anyhow::Result<Vec<DirectiveZones>> {
        let mut provided = Vec::new();
        for configured in directives(files, directories) {
            let source = configured.source;
            let running = self
                .reuse_or_start(configured.directive)
                .await
                .with_context(|| {
                    ConfigLocation::at(source.name, configured.position).to_string()
                })?;
            provided.push(DirectiveZones {
                source,
                zones: running.zones.clone(),
                serial_source: SerialSource::Origin,
                _origin: running,
            });
        }
        Ok(provided)
    }

    /// Returns the running task for an equal directive, or loads the files and starts one.
    async fn reuse_or_start(
        &self,
        directive: ZoneFileDirective,
    ) -> anyhow::Result<Arc<RunningZoneFiles>> {
        let known = self.running.lock().get(&directive);
        if let Some(known) = known {
            return Ok(known);
        }
        let tasks = self.tasks.child();
        let replaces = self
            .running
            .lock()
            .with_zones(directive.zones())
            .next()
            .is_some();
        let task = ZoneFileTask::start(directive.files(), replaces, &tasks);
        let running = Arc::new(RunningZoneFiles {
            zones: task.await?,
            directive,
            _stop: tasks.cancel_on_drop(),
        });
        self.running.lock().insert(&running);
        Ok(running)
    }
}

impl ZoneFileIndex {
    fn get(&self, directive: &ZoneFileDirective) -> Option<Arc<RunningZoneFiles>> {
        self.with_zones(directive.zones())
            .find(|running| running.directive == *directive)
    }

    fn with_zones(&self, zones: &[Name]) -> impl Iterator<Item = Arc<RunningZoneFiles>> {
        self.by_zones
            .get(zones)
            .into_iter()
            .flatten()
            .filter_map(Weak::upgrade)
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
    fn plugin(&self) -> &'static str {
        match self {
            Self::File(_) => FORM.name(),
            Self::Auto(_) => auto::FORM.name(),
        }
    }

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
                plugin: self.plugin(),
                path: file.path.to_string_lossy().into_owned(),
                naming: ZoneFileMapping::Fixed(file.zones.clone()),
                reload: file.reload,
            },
            Self::Auto(auto) => ZoneFileConfig {
                plugin: self.plugin(),
                path: auto.path.to_string_lossy().into_owned(),
                naming: auto.naming(),
                reload: auto.reload,
            },
        }
    }
}

/// Returns a block's `file` and `auto` directives, in order of precedence.
fn directives<'a>(
    files: &'a [Located<ZoneFile>],
    directories: &'a [Located<ZoneDirectory>],
) -> impl Iterator<Item = ConfiguredZoneFiles<'a>> {
    let files = files.iter().map(|file| {
        // Fallthrough is handled by the stage, so it must not distinguish directives here.
        let directive = ZoneFile {
            fallthrough: None,
            ..file.value.clone()
        };
        ConfiguredZoneFiles {
            directive: ZoneFileDirective::File(directive),
            source: file.describe(),
            position: &file.position,
        }
    });
    let directories = directories.iter().map(|auto| ConfiguredZoneFiles {
        directive: ZoneFileDirective::Auto(auto.value.clone()),
        source: auto.describe(),
        position: &auto.position,
    });
    files.chain(directories)
}

/// Reads a block's zone files once, and returns their errors and warnings, each with the position
/// of its directive.
pub fn check<'a>(
    files: &'a [Located<ZoneFile>],
    directories: &'a [Located<ZoneDirectory>],
) -> Vec<(ZoneFileDiagnostic, &'a SourcePosition)> {
    let mut findings = Vec::new();
    for configured in directives(files, directories) {
        for diagnostic in examine(&configured.directive.files()) {
            findings.push((diagnostic, configured.position));
        }
    }
    findings
}
