//! The result table of the cluster benchmark.

use std::time::Duration;

use portolan_testkit::cluster::{AnswerDiff, DurationSeries};

use crate::table::Table;

/// The timings and error counts of one experiment.
#[derive(Default)]
pub(crate) struct ExperimentReport {
    rows: Vec<TimingRow>,
    /// Error counters, each with its kind, its count and a first example.
    error_counts: Vec<(&'static str, usize, String)>,
    /// Results that are not times.
    pub(crate) notes: Vec<String>,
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

    pub(crate) fn table(&self, experiment: &str) -> Table {
        let mut table = Table::new(
            experiment,
            "measurement | median s | worst s | runs | target | ",
        );
        for TimingRow { what, series, bar } in &self.rows {
            let [median, worst] = [series.median(), series.worst()].map(|time| time.as_secs_f64());
            let cells = format!("{what} | {median:.3} | {worst:.3} | {}", series.len());
            match bar.map(|bar| bar.as_secs_f64()) {
                Some(bar) => table.judged_row(&format!("{cells} | {bar}"), worst <= bar),
                None => table.row(format!("{cells} | | ")),
            }
        }
        for (kind, count, example) in &self.error_counts {
            table.judged_row(&format!("{kind}: {count} | | | | 0"), *count == 0);
            if *count > 0 && !example.is_empty() {
                table.note(format!("An example of {kind}: {example}"));
            }
        }
        for note in &self.notes {
            table.note(note.clone());
        }
        table
    }
}
