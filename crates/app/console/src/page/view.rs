//! View models for the templates, which contain no logic of their own.

use portolan_admin::url::link;
use portolan_household::record::CustomRrset;
use portolan_inspection::active::directive::DirectiveKind;
use portolan_inspection::clients::devices::Device;
use portolan_inspection::items::ExplanationStepResult;
use portolan_inspection::text::grouped;
use portolan_inspection::{ExplanationStep, RecordItem, ServerProblemItem, ServerStatus};

pub use super::layout::PageLayout;

/// The large first sentence of a console page, with the text and remedies below it.
pub(super) struct PageHeadline {
    /// The words of the first sentence, each split where it may wrap on a narrow screen.
    pub(super) title: Vec<Vec<String>>,
    /// Whether the headline is long enough to need a smaller font.
    pub(super) is_long: bool,
    /// The explanatory text that is shown below the headline.
    pub(super) text: String,
    /// The remedies and further problems, each as a heading and a text.
    pub(super) todo: Vec<(String, String)>,
}

/// One entry in the legend of the query chart: a number with its unit and surrounding words.
pub(super) struct LegendEntry {
    /// The CSS class of the chart band that the entry describes; empty if none.
    pub(super) class: &'static str,
    /// The legend text that is shown before the number.
    pub(super) before: &'static str,
    /// The status field that the number comes from; empty if none.
    pub(super) field: &'static str,
    /// The formatted number.
    pub(super) value: String,
    /// The unit of the number.
    pub(super) unit: &'static str,
    /// The legend text that is shown after the number.
    pub(super) after: &'static str,
}

/// A recently added or removed name, as shown on the home page.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameChangeLine {
    /// Whether the name was added rather than removed.
    pub(crate) came: bool,
    /// The name, without a trailing dot.
    pub(crate) name: String,
    /// The link to the name's explanation.
    pub(super) href: String,
    /// A description of the container or file that provides the name, or of what happened to it.
    pub(crate) who: String,
    /// The time since the change, formatted.
    pub(crate) age: String,
}

/// An upstream, as shown on the home page.
#[derive(Clone, Debug, Default)]
pub(crate) struct UpstreamStatusLine {
    /// The upstream's address.
    pub(crate) address: String,
    /// The encrypted protocol used to query it, and its zones if it is used only for some.
    pub(crate) note: String,
    /// The round-trip time, or a description of the failure.
    pub(crate) state: String,
}

/// The result of one directive, as shown on the explain page.
pub(super) struct ExplanationStepLine {
    /// The CSS classes for the kind of directive and for whether the query ends there.
    pub(super) class: String,
    pub(super) name: String,
    /// The description of the directive's result.
    pub(super) text: String,
    /// The file and line of the directive.
    pub(super) written: String,
}

/// One record, as shown on the records page.
pub(super) struct RecordLine {
    /// The link to the name's explanation.
    pub(super) href: String,
    /// The name, without a trailing dot.
    pub(super) name: String,
    pub(super) rtype: String,
    pub(super) value: String,
    /// The source of the record.
    pub(super) owner: String,
    /// The URL of the source's page.
    pub(super) owner_link: Option<String>,
    pub(super) needs_attention: bool,
    /// Whether the record is served, and if not, why.
    pub(super) state: String,
}

/// The HTML that makes the list of records editable.
pub(crate) struct RecordControls {
    /// The form above the list.
    pub(crate) form: String,
    /// The content of the last cell of each row.
    pub(crate) cells: Vec<String>,
}

/// A link in the header of all pages.
#[derive(Clone, Copy, Debug)]
pub struct PageLink {
    /// The path of the page, without the leading slash.
    pub page: &'static str,
    /// The text of the link.
    pub label: &'static str,
    /// The icon for phones, as the data of an SVG path in a square of 24 units.
    pub icon: &'static str,
}

/// The part of the overview that shows past queries.
pub struct OverviewSection {
    /// The HTML.
    pub html: String,
    /// Whether it has a chart, which takes the place of the one of the last ten minutes.
    pub has_chart: bool,
}

impl PageHeadline {
    /// Creates a headline with an optional remedy.
    pub(super) fn new(title: &str, text: &str, remedy: Option<&str>) -> Self {
        let todo = remedy.map(|remedy| ("What to do:".to_owned(), remedy.to_owned()));
        Self {
            title: title.split(' ').map(wrap_points).collect(),
            is_long: title.len() > 36,
            text: text.to_owned(),
            todo: todo.into_iter().collect(),
        }
    }

    /// Adds a paragraph for each problem.
    pub(super) fn with_problems<'a>(
        mut self,
        problems: impl IntoIterator<Item = &'a ServerProblemItem>,
    ) -> Self {
        self.todo.extend(problems.into_iter().map(|problem| {
            let rest = format!("{} {}", problem.text, problem.remedy);
            (problem.heading(), rest.trim().to_owned())
        }));
        self
    }
}

impl LegendEntry {
    /// Creates an entry for a status field, with the words before and after its value.
    fn new(field: &'static str, value: f64, unit: &'static str, words: [&'static str; 2]) -> Self {
        let is_short = unit == PERCENT || value >= 9.95;
        let [before, after] = words;
        Self {
            class: "",
            before,
            field,
            value: if is_short {
                grouped(format!("{value:.0}"))
            } else {
                format!("{value:.1}")
            },
            unit,
            after,
        }
    }

    /// Creates an entry that has only text.
    fn label(class: &'static str, after: &'static str) -> Self {
        Self {
            class,
            before: "",
            field: "",
            value: String::new(),
            unit: "",
            after,
        }
    }

    /// Returns the legend of the chart, with the numbers for the last minute if there are any.
    pub(super) fn all(status: &ServerStatus) -> Vec<Self> {
        let is_shown = |(_, field, _): &(&str, &str, &str)| {
            *field != "blocked_pct" || status.blocked_pct.is_some()
        };
        let outcomes = OUTCOMES.into_iter().filter(is_shown);
        let (Some(rate), Some(shares)) = (status.queries_per_s, status.whole_percentages()) else {
            let legend = outcomes.map(|(class, _, label)| Self::label(class, label));
            let idle = Self::label("", "No queries in the last minute");
            return legend.chain([idle]).collect();
        };
        let mut all = vec![Self::new(
            "queries_per_s",
            rate,
            "",
            ["Last minute: ", " queries/s"],
        )];
        all.extend(
            outcomes
                .zip(shares)
                .map(|((class, field, label), share)| Self {
                    class,
                    ..Self::new(field, share, PERCENT, ["", label])
                }),
        );
        all.extend(
            status
                .p99_ms
                .map(|time| Self::new("p99_ms", time, " ms", ["p99 latency under ", ""])),
        );
        all
    }
}

impl NameChangeLine {
    /// Creates a line for a name that was added (`came`) or removed.
    pub(crate) fn new(name: &str, came: bool, who: String, age: String) -> Self {
        Self {
            came,
            name: name.to_owned(),
            href: link("explain", &[("name", name)]),
            who,
            age,
        }
    }
}

impl ExplanationStepLine {
    pub(super) fn new(step: &ExplanationStep) -> Self {
        let kind = match DirectiveKind::from_name(&step.step) {
            DirectiveKind::Cache => "cache",
            DirectiveKind::Forward => "upstream",
            _ => "local",
        };
        let progress = match step.result {
            ExplanationStepResult::Answers | ExplanationStepResult::Decides => "here",
            ExplanationStepResult::Passes => "by",
            _ => "far",
        };
        Self {
            class: format!("{kind} {progress}"),
            name: step.step.clone(),
            text: step.text.clone(),
            written: step.written.clone().unwrap_or_default(),
        }
    }
}

impl RecordLine {
    pub(super) fn new(row: &RecordItem) -> Self {
        let name = row.name.trim_end_matches('.');
        Self {
            href: link("explain", &[("name", name), ("type", queried_type(row))]),
            name: name.to_owned(),
            rtype: row.rtype.clone(),
            value: row.value.trim_end_matches('.').to_owned(),
            owner: row.owner.phrase(),
            owner_link: row.owner.link.clone(),
            needs_attention: row.needs_attention(),
            state: row.state_phrase(),
        }
    }
}

/// The CSS class, the field of the status and the label of each band of the chart.
const OUTCOMES: [(&str, &str, &str); 5] = [
    ("land", "known_pct", " local"),
    ("shoal", "cached_pct", " cached"),
    ("deep", "upstream_pct", " forwarded"),
    ("fail", "failed_pct", " failed or refused"),
    ("blocked", "blocked_pct", " blocked"),
];

/// The unit of percentages.
const PERCENT: &str = " %";

/// Splits a word at the points where it may wrap: after the dots of a name, but not within an
/// address.
fn wrap_points(word: &str) -> Vec<String> {
    if word.contains(char::is_alphabetic) {
        word.split_inclusive('.').map(str::to_owned).collect()
    } else {
        vec![word.to_owned()]
    }
}

/// Returns the URL of the page of a device.
pub fn device_link(device: &Device) -> String {
    link("client", &[("client", &device.key)])
}

/// Returns the type of a query that shows the effect of a record.
fn queried_type(row: &RecordItem) -> &str {
    match row.rtype.as_str() {
        CustomRrset::PUBLIC_WORD => "A",
        rtype => rtype,
    }
}
