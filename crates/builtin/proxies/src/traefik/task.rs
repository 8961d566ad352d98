//! The task of one `traefik-externals` directive, which monitors its files and sends their names to
//! the table.
//!
//! It monitors both the directory and the env files. When the variables change, every Traefik file
//! is read again.

use std::net::IpAddr;
use std::sync::Arc;

use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules};
use portolan_file_watch::{
    FileMonitor, FileMonitorConfig, FileScanResult, FileTaskError, path_texts, problems,
};
use portolan_proto::Name;
use portolan_runtime::Tasks;
use portolan_table::{RecordChangeBatch, RecordRow, RecordSource, SourceRecordsUpdate};
use tokio::sync::{mpsc, watch};
use tracing::info;

use super::environment::TemplateEnvironment;
use super::metrics::TraefikGauges;
use super::name_index::TraefikNameIndex;
use super::report::TraefikProblemReporter;
use super::routers::{ParsedTraefikRouters, TraefikFileError};
use super::{
    EXCLUDED, EXTENSIONS, MAX_FILE_SIZE, MAX_FILES, PLUGIN, TRAEFIK_FILE, TraefikExternals,
    TraefikMetrics, TraefikTaskInputs, routers,
};
use crate::sink::{FileRecordSink, FileTaskHandle};

/// A task that keeps the rows of one `traefik-externals` directive in sync with its files.
#[derive(Debug)]
pub struct TraefikTask {
    config: Arc<TraefikExternals>,
    inputs: TraefikTaskInputs,
    /// The monitor of the directory.
    monitor: FileMonitor,
    environment: TemplateEnvironment,
    /// The addresses in the rows that were last sent.
    host_ips: Vec<IpAddr>,
    names: TraefikNameIndex,
    report: TraefikProblemReporter,
    gauges: TraefikGauges,
    metrics: TraefikMetrics,
    sink: FileRecordSink,
}

impl TraefikTask {
    /// Starts the task. The first batch is sent as soon as the files are read and contains the rows
    /// of all of them; later batches contain only changed files.
    ///
    /// The task ends when it is cancelled or the receiver of `changes` is closed. It does not
    /// withdraw its rows then; that is left to the caller.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn spawn(
        config: Arc<TraefikExternals>,
        inputs: TraefikTaskInputs,
        changes: mpsc::Sender<RecordChangeBatch>,
        metrics: TraefikMetrics,
        tasks: &Tasks,
    ) -> FileTaskHandle {
        let (sink, handle) = FileRecordSink::new(changes);
        let host_ips = inputs.host_ips.borrow().clone();
        let task = Self {
            host_ips,
            monitor: FileMonitor::new(directory(&config)),
            environment: TemplateEnvironment::new(env_files(&config), &inputs.variables),
            names: TraefikNameIndex::default(),
            report: TraefikProblemReporter::default(),
            gauges: metrics.share(),
            config,
            inputs,
            metrics,
            sink,
        };
        let target = task.monitor.target();
        let first_load = handle.clone().first_load();
        tasks.spawn(problems::supervise(target, first_load, task.run()));
        handle
    }

    /// Scans the files repeatedly and follows address changes. Returns the reason for stopping.
    async fn run(mut self) -> FileTaskError {
        let target = self.monitor.target();
        loop {
            let round =
                problems::while_loading(&target, problems::SLOW_RELOAD, self.scan_and_publish());
            if let Err(error) = round.await {
                return error;
            }
            tokio::select! {
                () = self.monitor.wait_for_change() => {}
                () = self.environment.wait_for_change() => {}
                () = wait_for_address_change(&mut self.inputs.host_ips) => {
                    if let Err(error) = self.follow_addresses().await {
                        return error;
                    }
                }
            }
        }
    }

    /// Sends the rows of all files again, with the current addresses of the host.
    async fn follow_addresses(&mut self) -> Result<(), FileTaskError> {
        self.host_ips.clone_from(&self.inputs.host_ips.borrow());
        let changes = self
            .names
            .files()
            .map(|(path, names)| self.change(Arc::clone(path), names))
            .collect();
        self.sink
            .publish(changes, &self.monitor, self.has_inputs())
            .await
    }

    /// Scans the files once and sends the changes.
    async fn scan_and_publish(&mut self) -> Result<(), FileTaskError> {
        if self.environment.scan().await? {
            self.monitor.forget();
        }
        let variables = self.environment.variables();
        let scan = self
            .monitor
            .scan(move |path, text| routers::parse(path, text, &variables))
            .await?;
        self.monitor.report(|_| true);
        let changes = self.process_scan(scan);
        self.gauges
            .set(self.names.name_count(), self.names.bad_count());
        if self.sink.is_fresh() {
            info!(
                plugin = PLUGIN,
                directory = &*self.config.directory.to_string_lossy(),
                files = self.monitor.loaded_count(),
                names = self.names.name_count(),
                "Traefik's files loaded"
            );
        }
        self.sink
            .publish(changes, &self.monitor, self.has_inputs())
            .await?;
        self.monitor.watch().await;
        self.environment.watch().await;
        Ok(())
    }

    /// Returns whether the variables have been read, and the names have an address or a placeholder.
    fn has_inputs(&self) -> bool {
        let has_target = !self.host_ips.is_empty() || !self.config.host.public.is_empty();
        self.environment.has_read_all() && (has_target || self.names.name_count() == 0)
    }

    /// Converts the result of a scan to table changes, and updates metrics and problems.
    fn process_scan(
        &mut self,
        scan: FileScanResult<Result<ParsedTraefikRouters, TraefikFileError>>,
    ) -> Vec<SourceRecordsUpdate> {
        self.metrics.parse_errors.inc_by(scan.failures);
        let mut changes = Vec::new();
        let mut is_reload = self.sink.is_fresh();
        for load in scan.loads {
            if let Some(parsed) = &load.parsed {
                self.sink.set_broken(&load.path, parsed.is_err());
            }
            match load.parsed {
                Some(Ok(parsed)) => {
                    is_reload = true;
                    changes.extend(self.update_file(load.path, parsed));
                }
                Some(Err(error)) => {
                    self.metrics.parse_errors.inc();
                    let has_names = self
                        .names
                        .files()
                        .any(|(path, names)| *path == load.path && !names.is_empty());
                    self.report.broken(&load.path, &error, has_names);
                }
                None => {}
            }
        }
        for path in scan.withdrawn {
            is_reload = true;
            self.report.removed(&path);
            self.sink.set_broken(&path, false);
            if self.names.remove(&path) {
                info!(plugin = PLUGIN, file = %path, "Traefik file is gone, names withdrawn");
                changes.push(self.change(path, &[]));
            }
        }
        self.metrics.reloads.inc_by(u64::from(is_reload));
        changes
    }

    /// Updates the index from a parsed file. Returns a change if its names differ.
    fn update_file(
        &mut self,
        path: Arc<str>,
        parsed: ParsedTraefikRouters,
    ) -> Option<SourceRecordsUpdate> {
        self.report.parsed(&path, &parsed);
        let update = self
            .names
            .set(Arc::clone(&path), parsed.names, parsed.bad_count);
        self.report.excess_names(&path, update.left_out);
        let names = update.names?;
        info!(plugin = PLUGIN, file = %path, names = names.len(), "Traefik file read");
        Some(self.change(path, &names))
    }

    /// Builds the change that sets the rows of a file to `names` with the current addresses.
    fn change(&self, path: Arc<str>, names: &[Name]) -> SourceRecordsUpdate {
        let host_ips = &self.host_ips;
        let mut rows = Vec::with_capacity(names.len() * host_ips.len());
        if host_ips.is_empty() && !self.config.host.public.is_empty() {
            rows.extend(names.iter().cloned().map(RecordRow::placeholder));
        }
        for name in names {
            rows.extend(host_ips.iter().map(|&address| RecordRow {
                owner: name.clone(),
                rdata: address.into(),
                ttl: self.config.ttl,
            }));
        }
        SourceRecordsUpdate {
            layer: self.inputs.layer,
            source: RecordSource::file(&TRAEFIK_FILE, path),
            rows,
        }
    }
}

/// Waits until the host's addresses change, or forever if their sender is dropped.
async fn wait_for_address_change(host_ips: &mut watch::Receiver<Vec<IpAddr>>) {
    if host_ips.changed().await.is_err() {
        std::future::pending::<()>().await;
    }
}

/// Describes the directory to monitor for a directive.
fn directory(config: &TraefikExternals) -> FileMonitorConfig {
    FileMonitorConfig {
        plugin: PLUGIN,
        kind: "Traefik file",
        missing: "directory does not exist yet",
        paths: vec![config.directory.to_string_lossy().into_owned()],
        optional: &["/etc/traefik/external-enabled"],
        selection: FileSelectionRules {
            extensions: &EXTENSIONS,
            excluded: &EXCLUDED,
            max_files: MAX_FILES,
            directories: DirectoryScanMode::Tree,
        },
        max_size: MAX_FILE_SIZE,
        size_remedy: "Split it into smaller files.",
        reload: Some(config.reload),
        notify: true,
        accepts_partial: true,
    }
}

/// Describes the env files to monitor for a directive.
fn env_files(config: &TraefikExternals) -> FileMonitorConfig {
    FileMonitorConfig {
        kind: "environment file",
        missing: "environment file does not exist yet",
        paths: path_texts(&config.env_files),
        selection: FileSelectionRules {
            extensions: &[],
            excluded: &[],
            max_files: MAX_FILES,
            directories: DirectoryScanMode::Refused,
        },
        ..directory(config)
    }
}

#[cfg(test)]
mod tests;
