//! The statistics on the overview and in the API.

use std::cmp::Reverse;
use std::time::Duration;

use askama::Template;
use portolan_admin::error::{RequestError, UrlParameterError};
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, fields};
use portolan_console::OverviewSection;
use portolan_console::page::chart::{TimeAxis, history_chart};
use portolan_console::page::render;
use portolan_console::page::view::{PageLayout, device_link};
use portolan_inspection::clients::devices::Device;
use portolan_inspection::status::traffic::ChartSample;
use portolan_inspection::text::age::age;
use portolan_inspection::text::grouped;
use schemars::JsonSchema;
use serde::Deserialize;

use super::QueryLogConsole;
use super::items::StatisticsItem;
use super::text::missing_member_notes;
use super::top::{TopLine, TopTable};
use crate::clock::now_ms;
use crate::statistics::report::{StatisticsReport, sum, total};
use crate::statistics::{HOUR_MS, OutcomeCounts};
use crate::{QueryCount, RecordedOutcome};

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    frame: &'a PageLayout,
    /// The figures of the chosen period; `None` for the last ten minutes, or without a login.
    figures: Option<Figures>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct StatisticsParameters {
    /// `24h` (the default), `7d` or `90d`.
    period: Option<String>,
}

struct Figures {
    period: &'static Period,
    queries: u64,
    blocked: u64,
    clients: usize,
    /// The share of each outcome in the whole period.
    shares: ChartSample,
    chart: String,
    tables: [TopTable; 3],
    /// The time that the tables cover, if it is shorter than the period.
    table_age: Option<String>,
    /// Whether the log has the entries that the counts can link to.
    has_entries: bool,
    notes: Vec<String>,
}

struct Period {
    /// The value of the parameter `period`, which is also a valid `since`.
    key: &'static str,
    label: &'static str,
    hours: usize,
    /// The number of hours in one step of the chart.
    step: usize,
    axis: TimeAxis,
}

const PERIODS: &[Period; 3] = &[
    Period {
        key: "24h",
        label: "24 hours",
        hours: 24,
        step: 1,
        axis: TimeAxis {
            label: "Queries per hour",
            parts: 8,
            length: Duration::from_hours(24),
        },
    },
    Period {
        key: "7d",
        label: "7 days",
        hours: 7 * 24,
        step: 1,
        axis: TimeAxis {
            label: "Queries per hour",
            parts: 7,
            length: Duration::from_hours(7 * 24),
        },
    },
    Period {
        key: "90d",
        label: "90 days",
        hours: 90 * 24,
        step: 24,
        axis: TimeAxis {
            label: "Queries per day",
            parts: 6,
            length: Duration::from_hours(90 * 24),
        },
    },
];

impl QueryLogConsole {
    /// Even bare counts show when people are at home, so they need a login.
    pub(super) async fn overview(&self, frame: &PageLayout) -> Option<OverviewSection> {
        if !self.service.is_enabled() {
            return None;
        }
        let key = frame.parameter("period");
        let mut figures = None;
        if frame.rights.is_authorized() && key != "10m" {
            let period = Period::find(&key).unwrap_or(&PERIODS[0]);
            let report = self.service.statistics(period.hours).await.ok()?;
            figures = Some(self.figures(period, &report));
        }
        Some(OverviewSection {
            has_chart: figures.is_some(),
            html: render(&Overview { frame, figures }),
        })
    }

    pub(super) async fn statistics(
        &self,
        request: &AdminRequest,
    ) -> Result<StatisticsItem, RequestError> {
        let StatisticsParameters { period } = fields::read(&request.query)?;
        let period = match period {
            Some(key) => Period::find(&key)
                .ok_or_else(|| UrlParameterError::predicate("period", "must be 24h, 7d or 90d"))?,
            None => &PERIODS[0],
        };
        let mut report = self.service.statistics(period.hours).await?;
        if request.identity.author().is_none() {
            report.remove_names();
        }

        let counts = sum(&report.hours);
        let queries = total(&counts);
        let blocked = counts[RecordedOutcome::Blocked as usize];
        let series = |outcome: RecordedOutcome| {
            let hours = report
                .hours
                .iter()
                .map(|counts| counts[outcome as usize])
                .collect();
            (outcome.as_str(), hours)
        };
        let clients = self
            .busiest(&report)
            .into_iter()
            .map(|device| QueryCount {
                value: device.identity.to_string(),
                count: device.queries,
            })
            .collect();
        Ok(StatisticsItem {
            queries,
            blocked,
            blocked_pct: (queries > 0).then(|| blocked as f64 * 100.0 / queries as f64),
            safe_search: report.measurements.safe_search,
            mean_duration_ms: report.measurements.mean_duration_ms(),
            totals: RecordedOutcome::ALL
                .map(RecordedOutcome::as_str)
                .into_iter()
                .zip(counts)
                .collect(),
            hours: RecordedOutcome::ALL.map(series).into(),
            clients,
            names: report.names,
            blocked_names: report.blocked_names,
            missing_members: report.missing_members,
        })
    }

    fn figures(&self, period: &'static Period, report: &StatisticsReport) -> Figures {
        let counts = sum(&report.hours);
        let devices = self.busiest(report);
        let max_age = self.service.max_age();
        let has_entries = self.service.keeps_entries();
        let mut notes = missing_member_notes(&report.missing_members);
        if self.service.has_skipped_files() {
            notes.push(
                "A stored file could not be read, so earlier counts may be missing.".to_owned(),
            );
        }
        let samples: Vec<_> = report
            .hours
            .chunks(period.step)
            .map(|hours| sample(&sum(hours)))
            .collect();
        let names = |heading, names: &[QueryCount], outcome| {
            TopTable::of_counts(heading, names, |name| {
                if has_entries {
                    link(&period.link(outcome), &[("name", name)])
                } else {
                    link("explain", &[("name", name)])
                }
            })
        };
        let clients = devices.iter().map(|device| TopLine {
            text: device.distinct_label(&devices),
            href: device_link(device),
            count: device.queries,
        });
        let end = Duration::from_hours(now_ms() / HOUR_MS + 1);
        Figures {
            period,
            queries: total(&counts),
            blocked: counts[RecordedOutcome::Blocked as usize],
            clients: devices.len(),
            shares: sample(&counts),
            chart: history_chart(&samples, period.axis, end),
            tables: [
                names("Most blocked", &report.blocked_names, "blocked"),
                TopTable::new("Busiest clients", clients),
                names("Most requested", &report.names, ""),
            ],
            table_age: (max_age < Duration::from_hours(period.hours as u64)).then(|| age(max_age)),
            has_entries,
            notes,
        }
    }

    fn busiest(&self, report: &StatisticsReport) -> Vec<Device> {
        let directory = self.service.clients();
        let mut devices = Device::active(directory, &report.activity(directory));
        devices.sort_by_key(|device| Reverse(device.queries));
        self.console.devices.with_labels(devices)
    }
}

impl Overview<'_> {
    fn shows(&self, period: &Period) -> bool {
        self.figures
            .as_ref()
            .is_some_and(|figures| figures.period.key == period.key)
    }
}

impl Figures {
    /// Returns the CSS class, the percentage and the label of each band of the chart.
    fn legend(&self) -> [(&'static str, String, &'static str); 5] {
        let ChartSample {
            known,
            cached,
            blocked,
            failed,
            ..
        } = self.shares;
        let forwarded = (1.0 - known - cached - blocked - failed).abs();
        let bands = [
            ("land", known, "local"),
            ("shoal", cached, "cached"),
            ("deep", forwarded, "forwarded"),
            ("blocked", blocked, "blocked"),
            ("fail", failed, "failed or refused"),
        ];
        bands.map(|(class, share, label)| (class, format!("{:.0}", share * 100.0), label))
    }
}

impl Period {
    fn find(key: &str) -> Option<&'static Self> {
        PERIODS.iter().find(|period| period.key == key)
    }

    /// Returns the URL of the queries that the statistics count for this period.
    fn link(&self, outcome: &str) -> String {
        let filters = [
            ("outcome", outcome),
            ("since", self.key),
            ("whole_hours", "on"),
        ];
        link("queries", &filters)
    }
}

fn sample(counts: &OutcomeCounts) -> ChartSample {
    let queries = total(counts) as f64;
    let share = |outcome: RecordedOutcome| counts[outcome as usize] as f64 / queries.max(1.0);
    ChartSample {
        known: share(RecordedOutcome::Local),
        cached: share(RecordedOutcome::Cached) + share(RecordedOutcome::Stale),
        blocked: share(RecordedOutcome::Blocked),
        failed: share(RecordedOutcome::Failed)
            + share(RecordedOutcome::Refused)
            + share(RecordedOutcome::Dropped),
        rate: queries,
    }
}
