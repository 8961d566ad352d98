//! The task of one `hosts` directive, which monitors its files and sends their rows to the table.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_file_watch::paths::{DirectoryScanMode, FileSelectionRules, NULL_DEVICE};
use portolan_file_watch::{
    FileMonitor, FileMonitorConfig, FileScanResult, FileTaskError, PathErrorKind, path_texts,
    problems,
};
use portolan_memory::NotEnoughMemory;
use portolan_problems::{Problem, ProblemReporter};
use portolan_runtime::Tasks;
use portolan_table::{LargeSourceUpdate, RecordChangeBatch, RecordSource, TableLayerId};
use tokio::sync::mpsc;
use tracing::{debug, info};

use super::HOSTS_FILE;
use crate::hosts::entries::HostEntries;
use crate::hosts::memory::HostsMemory;
use crate::hosts::metrics::HostsFileGauges;
use crate::hosts::parse::{HostsParseOptions, ParsedHosts, parse_file, parse_lines};
use crate::hosts::{HostsFileConfig, HostsMetrics, MAX_FILE_SIZE, MAX_FILES, report};
use crate::problems::BAD_HOSTS_LINES;
use crate::sink::{FileRecordSink, FileTaskHandle};

/// The new entries of a file, or of the configuration.
type ChangedEntries = (RecordSource, HostEntries);

/// A task that keeps the rows of one `hosts` directive in sync with its files.
#[derive(Debug)]
pub struct HostsTask {
    config: Arc<HostsFileConfig>,
    layer: TableLayerId,
    options: HostsParseOptions,
    monitor: FileMonitor,
    /// The gauges of each loaded file.
    gauges: BTreeMap<Arc<str>, HostsFileGauges>,
    metrics: HostsMetrics,
    sink: FileRecordSink,
    reporter: ProblemReporter,
}

impl HostsTask {
    /// Starts the task. Its rows belong to `layer`. The first batch is sent as soon as the files
    /// are read and contains the rows of all of them; later batches contain only changed files.
    ///
    /// The task ends when it is cancelled or the receiver of `changes` is closed. It does not
    /// withdraw its rows then; that is left to the caller.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub fn spawn(
        config: Arc<HostsFileConfig>,
        layer: TableLayerId,
        changes: mpsc::Sender<RecordChangeBatch>,
        metrics: HostsMetrics,
        tasks: &Tasks,
    ) -> FileTaskHandle {
        let (sink, handle) = FileRecordSink::new(changes);
        let task = Self {
            options: HostsParseOptions::new(&config),
            monitor: FileMonitor::new(target(&config)),
            gauges: BTreeMap::new(),
            config,
            layer,
            metrics,
            sink,
            reporter: ProblemReporter::new(),
        };
        let target = task.monitor.target();
        let first_load = task.sink.first_load();
        tasks.spawn(problems::supervise(target, first_load, task.run()));
        handle
    }

    /// Scans the files repeatedly, and returns the reason for stopping.
    async fn run(mut self) -> FileTaskError {
        let target = self.monitor.target();
        loop {
            let round =
                problems::while_loading(&target, problems::SLOW_RELOAD, self.scan_and_publish());
            if let Err(error) = round.await {
                return error;
            }
            self.monitor.wait_for_change().await;
        }
    }

    /// Scans the files once and sends the changes.
    async fn scan_and_publish(&mut self) -> Result<(), FileTaskError> {
        let options = self.options.clone();
        let mut memory = HostsMemory::default();
        let scan = self
            .monitor
            .scan(move |_, text| parse_file(text, &options, &mut memory))
            .await?;
        self.report_paths();
        let changes = self.process_scan(scan);
        self.publish(changes).await?;
        self.monitor.watch().await;
        Ok(())
    }

    /// Reports the paths that cannot be read. A file that does not fit into the memory has its own remedy.
    fn report_paths(&self) {
        self.monitor
            .report(|error| !matches!(error.kind, PathErrorKind::NoMemory(_)));
        let refused: BTreeMap<_, _> = self
            .monitor
            .errors()
            .into_iter()
            .filter_map(|error| match error.kind {
                PathErrorKind::NoMemory(refusal) => Some((error.path, refusal)),
                _ => None,
            })
            .collect();
        let described = refused
            .iter()
            .map(|(path, refusal)| not_enough_memory(path, *refusal));
        self.reporter.replace(problems::FILE_TOO_LARGE, described);
        self.sink.set_oversized(refused.into_keys().collect());
    }

    /// Converts the result of a scan to table changes, and updates metrics and problems.
    fn process_scan(&mut self, scan: FileScanResult<ParsedHosts>) -> Vec<ChangedEntries> {
        let mut changes = Vec::new();
        for load in scan.loads {
            self.metrics.record_reload(load.seen.stamp.modified);
            let path = load.path;
            if let Some(parsed) = load.parsed {
                self.report(&path, &parsed, |number| format!("{path}:{number}"));
                changes.push((RecordSource::file(&HOSTS_FILE, path), parsed.entries));
            }
        }
        for path in scan.withdrawn {
            info!(plugin = PLUGIN, hostsfile = %path, "hosts file is gone, entries withdrawn");
            self.gauges.remove(&path);
            self.sink.set_bad_lines(&path, None);
            self.reporter.clear(BAD_HOSTS_LINES, &path);
            self.reporter.clear(problems::DOUBTFUL_FILE, &path);
            changes.push((
                RecordSource::file(&HOSTS_FILE, path),
                HostEntries::default(),
            ));
        }
        changes
    }

    /// Sends `changes` to the record table if there are any. The first batch is always sent, and
    /// includes the hosts entries that are written in the configuration.
    async fn publish(&mut self, mut changes: Vec<ChangedEntries>) -> Result<(), FileTaskError> {
        if self.sink.is_fresh() {
            changes.extend(self.inline());
            info!(
                plugin = PLUGIN,
                files = self.monitor.loaded_count(),
                entries = changes
                    .iter()
                    .map(|(_, entries)| entries.count_rows())
                    .sum::<usize>(),
                "hosts loaded"
            );
        }
        let updates = changes
            .into_iter()
            .map(|(source, entries)| LargeSourceUpdate {
                layer: self.layer,
                source,
                rows: Box::new(entries.into_rows()),
            })
            .collect();
        self.sink.publish(updates, &self.monitor).await
    }

    /// Parses the inline lines of the configuration, or returns `None` if there are none.
    fn inline(&mut self) -> Option<ChangedEntries> {
        let config = Arc::clone(&self.config);
        if config.inline.is_empty() {
            return None;
        }
        let lines = config.inline.iter().map(|line| line.as_bytes());
        let parsed = parse_lines(lines, &self.options);
        self.report(&INLINE.into(), &parsed, |number| {
            let line = config.inline.get(number - 1);
            line.map_or_else(String::new, |line| line.position.to_string())
        });
        Some((RecordSource::config(), parsed.entries))
    }

    /// Updates the metrics, log and problems for a parsed file. `position` formats a line number
    /// for messages.
    fn report(
        &mut self,
        label: &Arc<str>,
        parsed: &ParsedHosts,
        position: impl Fn(usize) -> String,
    ) {
        let metrics = &self.metrics;
        let rows = parsed.entries.count_rows();
        self.gauges
            .entry(Arc::clone(label))
            .or_insert_with(|| metrics.file(label))
            .set(rows, parsed.bad_count);
        self.sink.set_bad_lines(label, Some(parsed.bad_count));
        // During the initial load, one summary line covers all files.
        if self.sink.is_fresh() || &**label == INLINE {
            debug!(
                plugin = PLUGIN,
                hostsfile = %label,
                entries = rows,
                "hosts file read"
            );
        } else {
            info!(
                plugin = PLUGIN,
                hostsfile = %label,
                entries = rows,
                "hosts file read"
            );
        }
        report::lines(
            &self.reporter,
            &self.monitor.target(),
            label,
            parsed,
            position,
        );
    }
}

fn not_enough_memory(path: &str, error: NotEnoughMemory) -> Problem {
    let title = format!("There is not enough memory for the names in {path}.");
    let detail = format!(
        "At the last attempt, {} MiB were free. An earlier version of the file stays in effect, if \
         one was read.",
        error.free_mib
    );
    let remedy = problems::memory_remedy(error, "move the names that are blocked to a block list");
    Problem::new(problems::FILE_TOO_LARGE, path, title)
        .with_plugin(PLUGIN)
        .with_detail(detail)
        .with_remedy(remedy)
}

/// Describes the files to monitor for a `hosts` directive.
pub(crate) fn target(config: &HostsFileConfig) -> FileMonitorConfig {
    FileMonitorConfig {
        plugin: PLUGIN,
        kind: "hosts file",
        missing: "File does not exist",
        paths: path_texts(&config.files),
        optional: &[
            "/etc/hosts",
            "/etc/hosts.d",
            "/etc/hosts.d/hosts",
            NULL_DEVICE,
        ],
        selection: FileSelectionRules {
            extensions: &[],
            excluded: &[],
            max_files: MAX_FILES,
            directories: DirectoryScanMode::Files,
        },
        max_size: MAX_FILE_SIZE,
        size_remedy: "Split it into smaller files, and name them or their directory in 'hosts'.",
        reload: config.reload,
        notify: config.notify,
        accepts_partial: true,
    }
}

const PLUGIN: &str = "hosts";

/// The value of the metrics' file label for hosts entries that are written in the configuration.
pub(super) const INLINE: &str = "inline";

#[cfg(test)]
mod tests;
