//! The result table of the cluster benchmark.

use std::fs;
use std::time::Duration;

use portolan_testkit::cluster::{AnswerDiff, DurationSeries};

use crate::experiment::ClusterExperiment;

/// The timings and error counts of one experiment.
pub(crate) struct ExperimentReport {
    experiment: ClusterExperiment,
    rows: Vec<TimingRow>,
    /// Error counters, each with its kind, its count and a first example.
    error_counts: Vec<(&'static str, usize, String)>,
    /// The error that ended the experiment early, if any.
    failure: Option<String>,
}

/// One measured quantity in the result table, with its target.
struct TimingRow {
    /// The label of the measurement.
    what: String,
    series: DurationSeries,
    /// The target that the worst time must not exceed.
    bar: Option<Duration>,
}

impl ExperimentReport {
    pub(crate) fn new(experiment: ClusterExperiment) -> Self {
        Self {
            experiment,
            rows: Vec::new(),
            error_counts: Vec::new(),
            failure: None,
        }
    }

    /// Adds a time to the row `what`, creating the row if necessary.
    pub(crate) fn add(&mut self, what: &str, time: Duration, bar: Option<Duration>) {
        self.extend(what, [time], bar);
    }

    /// Adds times to the row `what`, creating the row if necessary.
    pub(crate) fn extend(
        &mut self,
        what: &str,
        times: impl IntoIterator<Item = Duration>,
        bar: Option<Duration>,
    ) {
        if let Some(row) = self.rows.iter_mut().find(|row| row.what == what) {
            row.series.extend(times);
            return;
        }
        let mut series = DurationSeries::default();
        series.extend(times);
        self.rows.push(TimingRow {
            what: what.to_owned(),
            series,
            bar,
        });
    }

    /// Adds the wrong answers in `verdict` to the error counters.
    pub(crate) fn add_verdict(&mut self, verdict: &AnswerDiff) {
        for (kind, count) in [
            ("zombies", verdict.stale.len()),
            ("missing", verdict.missing.len()),
            ("odd", verdict.unexpected.len()),
        ] {
            self.count(kind, count, &verdict.to_string());
        }
    }

    /// Adds `count` to the error counter `kind`, and keeps the first example.
    pub(crate) fn count(&mut self, kind: &'static str, count: usize, example: &str) {
        if let Some(entry) = self.error_counts.iter_mut().find(|entry| entry.0 == kind) {
            if entry.1 == 0 {
                example.clone_into(&mut entry.2);
            }
            entry.1 += count;
        } else {
            self.error_counts.push((kind, count, example.to_owned()));
        }
    }

    /// Records the error that ended the experiment early.
    pub(crate) fn fail(&mut self, error: &anyhow::Error) {
        self.failure = Some(format!("{error:#}"));
    }

    /// Prints the rows and returns whether all targets were met.
    pub(crate) fn print(&self) -> bool {
        let mut is_kept = self.failure.is_none();
        let word = self.experiment.word();
        for row in &self.rows {
            let (median, worst) = (row.series.median(), row.series.worst());
            let (bar, verdict) = match row.bar {
                Some(bar) if worst <= bar => (seconds(bar), "kept"),
                Some(bar) => {
                    is_kept = false;
                    (seconds(bar), "MISSED")
                }
                None => (String::new(), ""),
            };
            println!(
                "{word:<14} {:<34} {:>9} {:>9} {:>6} {bar:>9} {verdict}",
                row.what,
                seconds(median),
                seconds(worst),
                row.series.len(),
            );
        }
        for (kind, count, example) in &self.error_counts {
            let verdict = if *count == 0 { "kept" } else { "MISSED" };
            println!("{word:<14} {kind:<34} {count:>9} {:>26} {verdict}", "");
            if *count > 0 {
                is_kept = false;
                println!("    {}", example.replace('\n', "\n    "));
            }
        }
        if let Some(failure) = &self.failure {
            println!("{word:<14} FAILED: {failure}");
        }
        is_kept
    }
}

/// Prints the table header.
pub(crate) fn print_head() {
    println!(
        "\n{:<14} {:<34} {:>9} {:>9} {:>6} {:>9}",
        "experiment", "what", "median s", "worst s", "tries", "bar"
    );
}

/// Prints the CPU model, core count, kernel version and load average.
pub(crate) fn describe() {
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let information = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = information
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or("unknown processor", |(_, model)| model);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    println!("{model}, {cores} cores, Linux {}", kernel.trim());
    let average = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let minute = average.split(' ').next().unwrap_or("unknown");
    println!("load average of the last minute: {minute}");
}

/// Formats a duration as seconds with three decimals.
fn seconds(time: Duration) -> String {
    format!("{:.3}", time.as_secs_f64())
}
