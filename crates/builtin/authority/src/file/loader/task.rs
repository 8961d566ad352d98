//! The task that monitors the zone files of one directive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use portolan_file_watch::{FileMonitor, FileTaskError, PathError, blocking, problems};
use portolan_proto::Name;
use portolan_runtime::{Tasks, clock};
use portolan_zone::{LoadedZone, ParseError, ParseErrorKind, Zone, ZoneMap, ZoneUnavailable};
use tokio::sync::watch;
use tracing::{info, warn};

use super::read::{ZoneReadResult, read};
use super::report::{DuplicateZoneFile, ZoneFileReporter};
use super::version::{ZoneFileVersion, ZoneReloadOutcome};
use super::{ZoneFileConfig, ZoneFileMapping};

/// A task that keeps the zones of one directive in sync with their files.
#[derive(Debug)]
pub(crate) struct ZoneFileTask {
    config: ZoneFileConfig,
    monitor: FileMonitor,
    /// The state of each zone, by apex.
    zones: BTreeMap<Name, MonitoredZone>,
    /// The changed zones whose reload waits until another of their files is fully written.
    deferred: BTreeSet<Name>,
    report: ZoneFileReporter,
    /// Publishes the zones that are currently served.
    zones_tx: watch::Sender<ZoneMap>,
}

/// The files, the served version and the current error of one zone.
#[derive(Debug)]
struct MonitoredZone {
    /// The main zone file.
    file: Arc<str>,
    /// All files that the zone depends on.
    files: BTreeSet<Arc<str>>,
    /// The served version, or `None` if the zone has never been loaded.
    served: Option<ServedZone>,
    /// The parse error in the current files, if any.
    error: Option<ParseError>,
}

/// The version of a zone that is currently served from its files.
#[derive(Debug)]
struct ServedZone {
    zone: Arc<Zone>,
    version: ZoneFileVersion,
    /// The serial in the zone's file, which may be lower than the served one.
    file_serial: u32,
}

impl ZoneFileTask {
    /// Reads the files and starts a task that monitors them. Missing files do not delay the start;
    /// their zones are unavailable until the files appear.
    ///
    /// The task ends when it is cancelled.
    ///
    /// # Errors
    ///
    /// Fails if the directive names a single file and that file has an error. In a directory, an
    /// error affects only its own zone. So does a lack of memory, unless the task `replaces` one that
    /// serves the zone.
    pub(crate) async fn start(
        config: ZoneFileConfig,
        replaces: bool,
        tasks: &Tasks,
    ) -> Result<watch::Receiver<ZoneMap>, ParseError> {
        let monitor = FileMonitor::new(config.target());
        let target = monitor.target();
        let mut task = Self {
            monitor,
            zones: BTreeMap::new(),
            deferred: BTreeSet::new(),
            report: ZoneFileReporter::new(Arc::clone(&target)),
            zones_tx: watch::Sender::default(),
            config,
        };
        let zones = task.zones_tx.subscribe();
        let round =
            problems::while_loading(&target, problems::SLOW_FIRST_LOAD, task.scan_and_publish());
        if let Err(error) = round.await {
            tasks.spawn(problems::report_stopped(target, error));
            return Ok(zones);
        }
        if let ZoneFileMapping::Fixed(_) = task.config.naming
            && let Some(error) = task.zones.values().find_map(|zone| zone.error.clone())
            && (replaces || !matches!(error.kind, ParseErrorKind::Memory(_)))
        {
            return Err(error);
        }
        task.publish();
        tasks.spawn(task.run());
        Ok(zones)
    }

    /// Scans the files whenever they may have changed, until an internal error occurs.
    async fn run(mut self) {
        let target = self.monitor.target();
        loop {
            self.monitor.watch().await;
            self.monitor.wait_for_change().await;
            let round =
                problems::while_loading(&target, problems::SLOW_RELOAD, self.scan_and_publish());
            if let Err(error) = round.await {
                return problems::report_stopped(target, error).await;
            }
        }
    }

    /// Scans the files once, and publishes the zones if any have changed.
    async fn scan_and_publish(&mut self) -> Result<(), FileTaskError> {
        let scan = self.monitor.scan(|_, text| Ok(text.to_vec())).await?;
        let texts: BTreeMap<Arc<str>, Vec<u8>> = scan
            .loads
            .into_iter()
            .filter_map(|load| Some((load.path, load.parsed?)))
            .collect();

        let files = self.files();
        let before = self.zones.len();
        self.zones.retain(|apex, zone| {
            let stays = files.contains_key(apex);
            if !stays {
                info!(
                    plugin = self.config.plugin,
                    zone = %apex,
                    file = %zone.file,
                    "zone is gone with its file"
                );
                self.report.removed(apex);
            }
            stays
        });

        let is_new = |apex: &Name, file: &Arc<str>| match self.zones.get(apex) {
            Some(zone) => zone.file != *file || zone.files.iter().any(|f| texts.contains_key(f)),
            None => true,
        };
        let is_being_written = |apex: &Name| {
            self.zones
                .get(apex)
                .into_iter()
                .flat_map(|zone| &zone.files)
                .any(|file| self.monitor.is_being_written(file))
        };
        let (deferred, to_read): (Vec<_>, Vec<_>) = files
            .into_iter()
            .filter(|(apex, file)| is_new(apex, file) || self.deferred.contains(apex))
            .partition(|(apex, _)| is_being_written(apex));
        self.deferred = deferred.into_iter().map(|(apex, _)| apex).collect();
        let has_changed = before != self.zones.len() || !to_read.is_empty();

        let to_read = to_read
            .into_iter()
            .map(|(apex, file)| {
                let served = self.zones.get(&apex).and_then(|zone| zone.served.as_ref());
                (apex, file, served.map(|served| Arc::clone(&served.zone)))
            })
            .collect();
        let start = clock::now();
        let readings = blocking(move || read_all(to_read, texts)).await?;
        let cost = clock::now().saturating_duration_since(start);
        // Several zones may have one file.
        let mut refused = BTreeSet::new();
        for (apex, file, reading) in readings {
            let Some(reading) = reading else { continue };
            if let Err(error) = &reading.result
                && matches!(error.kind, ParseErrorKind::Memory(_))
            {
                refused.insert(Arc::clone(&file));
            }
            self.apply_reading(apex, file, reading);
        }
        for file in refused {
            self.monitor.retry_later(&file, cost);
        }
        self.report_paths();
        if has_changed {
            self.publish();
        }
        Ok(())
    }

    /// Reports the errors of the paths that zones depend on. Other errors are irrelevant: a
    /// directory may contain other files, and files stay monitored after their `$INCLUDE` is
    /// removed.
    fn report_paths(&self) {
        let path_errors = self.monitor.errors();
        let path = &*self.config.path;
        let mut is_reported = false;
        match &self.config.naming {
            ZoneFileMapping::Fixed(apexes) => {
                if let Some(path_error) = path_errors.iter().find(|it| *it.path == *path) {
                    for apex in apexes.iter().filter(|it| !self.zones.contains_key(*it)) {
                        self.report.unread(apex, path_error);
                        is_reported = true;
                    }
                }
            }
            ZoneFileMapping::ByFile(_) => {
                let has_no_zones =
                    self.zones.is_empty() && !path_errors.iter().any(|it| self.depends_on(it));
                let files = has_no_zones.then(|| self.monitor.in_order());
                let example = files.as_ref().and_then(|files| files.first());
                self.report.no_zones(path, example.map(|file| &**file));
            }
        }
        self.monitor
            .report(|path_error| !is_reported && self.depends_on(path_error));
    }

    fn depends_on(&self, path_error: &PathError) -> bool {
        let path = &path_error.path;
        if **path == *self.config.path || !self.config.zones_of(path).is_empty() {
            return true;
        }
        // The error of a broken zone already names an included file that cannot be read.
        let is_included = self
            .zones
            .values()
            .any(|zone| zone.error.is_none() && zone.files.contains(path));
        if is_included {
            return true;
        }
        // A subdirectory may contain zone files, except for fsck's `lost+found`.
        self.monitor.is_directory(path) && !path.ends_with("/lost+found")
    }

    /// Maps each zone to its file. If several files have the same zone, the first by name is used
    /// and the others are reported.
    fn files(&self) -> BTreeMap<Name, Arc<str>> {
        let mut files = BTreeMap::new();
        let mut duplicates = Vec::new();
        for file in self.monitor.in_order() {
            for apex in self.config.zones_of(&file) {
                let first = files
                    .entry(apex.clone())
                    .or_insert_with(|| Arc::clone(&file));
                if *first != file {
                    duplicates.push(DuplicateZoneFile {
                        apex,
                        ignored: Arc::clone(&file),
                        served: Arc::clone(first),
                    });
                }
            }
        }
        self.report.duplicates(&duplicates);
        files
    }

    /// Updates the state of a zone from the result of reading its files.
    fn apply_reading(&mut self, apex: Name, file: Arc<str>, reading: ZoneReadResult) {
        let ZoneReadResult { result, files } = reading;
        for file in files.iter().skip(1) {
            self.monitor.add(file);
        }
        let zone = self
            .zones
            .entry(apex.clone())
            .or_insert_with(|| MonitoredZone {
                file: Arc::clone(&file),
                files: BTreeSet::new(),
                served: None,
                error: None,
            });
        zone.file = file;
        let plugin = self.config.plugin;
        match result {
            Ok((loaded, digest)) => {
                zone.files = files.into_iter().collect();
                zone.error = None;
                self.report.loaded(&apex, &loaded.warnings);
                zone.serve(plugin, &apex, loaded, digest);
            }
            Err(error) => {
                // Keep the previous files too, because a change to any of them may fix the error.
                zone.files.extend(files);
                self.report.broken(&apex, &error, zone.served.is_some());
                zone.error = Some(error);
            }
        }
    }

    /// Sends the current zones to the subscribers.
    fn publish(&self) {
        let mut zones = ZoneMap::default();
        if let ZoneFileMapping::Fixed(apexes) = &self.config.naming {
            for apex in apexes {
                zones.insert(apex.clone(), Err(ZoneUnavailable::NotReady));
            }
        }
        for (apex, zone) in &self.zones {
            if let Some(error) = &zone.error {
                zones.set_load_error(apex.clone(), error.to_string());
            }
            let served = zone.served.as_ref();
            if let Some(served) = served {
                zones.set_file_serial(apex.clone(), served.file_serial);
            }
            let served = served.map(|served| Arc::clone(&served.zone));
            zones.insert(apex.clone(), served.ok_or(ZoneUnavailable::NotReady));
        }
        self.zones_tx.send_replace(zones);
    }
}

/// Reads each zone from its main file, given its earlier version and the `texts` of the changed files.
fn read_all(
    zones: Vec<(Name, Arc<str>, Option<Arc<Zone>>)>,
    mut texts: BTreeMap<Arc<str>, Vec<u8>>,
) -> Vec<(Name, Arc<str>, Option<ZoneReadResult>)> {
    let mut readings = Vec::new();
    let mut zones = zones.into_iter().peekable();
    while let Some((apex, file, earlier)) = zones.next() {
        // Several zones may have one file, so only the last one can do without a copy.
        let is_last = zones.peek().is_none();
        let reading = read(&apex, &file, earlier.as_deref(), |name| {
            if is_last {
                texts.remove(name)
            } else {
                texts.get(name).cloned()
            }
        });
        readings.push((apex, file, reading));
    }
    readings
}

impl MonitoredZone {
    /// Serves a newly loaded version of the zone unless it is unchanged, raising its SOA serial if
    /// the file's has not increased.
    fn serve(&mut self, plugin: &'static str, apex: &Name, loaded: LoadedZone, digest: u64) {
        let file_serial = loaded.zone.soa().serial;
        if let Some(served) = &mut self.served {
            served.file_serial = file_serial;
        }
        let zone = match &mut self.served {
            None => loaded.zone,
            Some(served) => match served.version.change(loaded.zone, digest) {
                ZoneReloadOutcome::Unchanged => return,
                ZoneReloadOutcome::Accepted(zone) => zone,
                ZoneReloadOutcome::Raised(zone) => {
                    let serial = zone.soa().serial;
                    warn!(
                        plugin,
                        zone = %apex,
                        serial,
                        "serial did not rise, a higher one is served"
                    );
                    zone
                }
            },
        };
        for warning in &loaded.warnings {
            warn!(plugin, zone = %apex, "{warning}");
        }
        let serial = zone.soa().serial;
        let records = zone.record_count();
        info!(plugin, zone = %apex, file = %self.file, serial, records, "zone loaded");
        let served = self.served.get_or_insert_with(|| ServedZone {
            version: ZoneFileVersion::first(&zone, digest),
            zone: Arc::new(zone.clone()),
            file_serial,
        });
        served.zone = Arc::new(zone);
    }
}

#[cfg(test)]
mod tests;
