//! Starts `etcd` directives, and shares their copies between server blocks and across reloads.

use std::sync::{Arc, Weak};

use anyhow::Context as _;
use parking_lot::Mutex;
use portolan_corefile::location::ConfigLocation;
use portolan_corefile::position::Located;
use portolan_server::{LocalRecordLayer, QueryStage, ZoneFeed};
use portolan_table::RecordTable;
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::directive::{EtcdDirective, PLUGIN};
use crate::exact::{ExactZone, ExactZoneSettings};
use crate::metrics;
use crate::source::EtcdSource;
use crate::stage::EtcdStage;

/// The directives of the record table whose names take precedence over those in etcd.
const EARLIER_DIRECTIVES: [&str; 3] = ["hosts", "pool", "k8s_gateway"];

/// The process-wide list of copies. A copy lives as long as a configuration uses it.
#[derive(Clone, Debug)]
pub struct EtcdService {
    sources: Arc<Mutex<Vec<Weak<EtcdSource>>>>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// An `etcd` directive with its copy of the keys.
#[derive(Debug)]
pub struct RunningEtcd {
    pub(crate) directive: Located<EtcdDirective>,
    pub(crate) source: Arc<EtcdSource>,
    /// The zones, if the directive has `exact`.
    zones: Vec<Arc<ExactZone>>,
    /// Whether the copy was started for this directive.
    has_new_source: bool,
}

impl EtcdService {
    /// Creates the service, whose tasks run until `stop` is cancelled.
    ///
    /// # Errors
    ///
    /// Fails if its metrics are already registered.
    pub fn new(
        registry: &Registry,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> prometheus::Result<Self> {
        let service = Self {
            sources: Arc::default(),
            tasks: tasks.clone(),
            stop: stop.clone(),
        };
        metrics::register(service.clone(), registry)?;
        Ok(service)
    }

    /// Starts a directive without waiting for etcd. It uses the copy of a running directive that has
    /// the same path and connection, if there is one.
    ///
    /// # Errors
    ///
    /// Fails if the files of `tls` cannot be loaded.
    pub async fn start(
        &self,
        directive: &Located<EtcdDirective>,
    ) -> anyhow::Result<Arc<RunningEtcd>> {
        let location = || ConfigLocation::directive(PLUGIN, directive).to_string();
        directive.connection.check_files().with_context(location)?;
        let running = self.sources().into_iter().find(|it| it.serves(directive));
        let has_new_source = running.is_none();
        let source = running.unwrap_or_else(|| self.start_source(directive));
        let mut zones = Vec::new();
        for apex in directive.zones.iter().filter(|_| directive.is_exact) {
            let settings = ExactZoneSettings::new(directive, apex);
            zones.push(source.zone(settings).await?);
        }
        Ok(Arc::new(RunningEtcd {
            directive: directive.clone(),
            source,
            zones,
            has_new_source,
        }))
    }

    pub(crate) fn sources(&self) -> Vec<Arc<EtcdSource>> {
        self.sources
            .lock()
            .iter()
            .filter_map(Weak::upgrade)
            .collect()
    }

    fn start_source(&self, directive: &EtcdDirective) -> Arc<EtcdSource> {
        let stop = self.stop.child_token();
        let source = Arc::new(EtcdSource::start(directive, &self.tasks, stop));
        let mut sources = self.sources.lock();
        sources.retain(|source| source.strong_count() > 0);
        sources.push(Arc::downgrade(&source));
        source
    }
}

impl RunningEtcd {
    /// Returns the directive's settings and position.
    pub fn directive(&self) -> &Located<EtcdDirective> {
        &self.directive
    }

    /// Returns whether the copy was started for this directive, rather than shared with an earlier
    /// one or kept from the previous configuration.
    pub fn has_new_source(&self) -> bool {
        self.has_new_source
    }

    /// Returns a channel that turns true once all keys have been read for the first time.
    pub fn loaded(&self) -> watch::Receiver<bool> {
        self.source.loaded.clone()
    }

    /// Iterates over the records that `exact` adds to zones, with one feed for each zone.
    pub fn feeds(&self) -> impl Iterator<Item = Arc<ZoneFeed>> {
        self.zones.iter().map(|zone| Arc::clone(&zone.feed))
    }

    /// Returns the stage for a server block that also answers from `layers` of the record table.
    /// With `exact` there is none, because the block's zones answer.
    pub fn stage(
        &self,
        table: &Arc<RecordTable>,
        layers: &[LocalRecordLayer],
    ) -> Option<Arc<dyn QueryStage>> {
        if self.directive.is_exact {
            return None;
        }
        let layers = layers.iter().cloned();
        let (earlier, later) = layers.partition(|it| EARLIER_DIRECTIVES.contains(&it.plugin));
        Some(Arc::new(EtcdStage {
            directive: self.directive.value.clone(),
            source: Arc::clone(&self.source),
            table: Arc::clone(table),
            earlier,
            later,
        }))
    }
}
