//! What templates show, ready to be put there: they decide nothing.

use portolan_text::percent_encoded;

use crate::ExplanationStep;
use crate::ProblemItem;
use crate::RecordItem;
use crate::ServerStatus;

/// What all pages have.
pub(super) struct PageLayout {
    /// The name of the host.
    pub(super) host: String,
    /// What the page is about.
    pub(super) title: String,
    /// The icon.
    pub(super) icon: &'static str,
}

/// What is said in large type, and what follows.
pub(super) struct Headline {
    /// The words of the first sentence, each split where it may wrap on a narrow screen.
    pub(super) title: Vec<Vec<String>>,
    /// Whether the first sentence needs smaller type.
    pub(super) is_long: bool,
    /// The sentences that follow.
    pub(super) text: String,
    /// What to do about what.
    pub(super) todo: Vec<(String, String)>,
}

/// A figure of the chart's caption.
pub(super) struct LegendEntry {
    /// The part of the chart that it is about, if it is about one.
    pub(super) class: &'static str,
    /// Words before it.
    pub(super) before: &'static str,
    /// The field of the status that it is, if it is one.
    pub(super) field: &'static str,
    /// The figure.
    pub(super) value: String,
    /// Its unit.
    pub(super) unit: &'static str,
    /// Words behind it.
    pub(super) after: &'static str,
}

/// A name that came or went.
#[derive(Clone, Debug, Default)]
pub struct ChangeLine {
    /// Whether it came.
    pub came: bool,
    /// The name, without a final dot.
    pub name: String,
    /// Where it is explained.
    pub(super) href: String,
    /// Who has it, or what became of that.
    pub who: String,
    /// How long ago.
    pub age: String,
}

/// An upstream.
#[derive(Clone, Debug, Default)]
pub struct UpstreamLine {
    /// Its address.
    pub address: String,
    /// How it is asked, if that is encrypted.
    pub via: String,
    /// How long it takes, or what it does instead.
    pub state: String,
}

/// What a directive says.
pub(super) struct StepLine {
    /// Which part of the chart it belongs to, and whether the question ends there.
    pub(super) class: String,
    /// The directive.
    pub(super) name: String,
    /// What it says.
    pub(super) text: String,
    /// Where it is written.
    pub(super) written: String,
}

/// A record.
pub(super) struct RecordLine {
    /// Where its name is explained.
    pub(super) href: String,
    /// The name, without a final dot.
    pub(super) name: String,
    /// Its type.
    pub(super) rtype: String,
    /// Its value.
    pub(super) value: String,
    /// Who says so.
    pub(super) owner: String,
    /// Whether it is answered, and why not.
    pub(super) state: String,
}

// === impl Frame ===

impl PageLayout {
    /// A page of a server on a host.
    pub(super) fn new(host: &str, title: &str, is_healthy: bool) -> Self {
        Self {
            host: host.to_owned(),
            title: title.trim_end_matches('.').to_owned(),
            icon: if is_healthy { "well.svg" } else { "unwell.svg" },
        }
    }
}

// === impl Headline ===

impl Headline {
    /// A cause with its remedy.
    pub(super) fn new(title: &str, text: &str, remedy: Option<&str>) -> Self {
        let todo = remedy.map(|remedy| ("What to do:".to_owned(), remedy.to_owned()));
        Self {
            title: title.split(' ').map(wrap_points).collect(),
            is_long: title.len() > 36,
            text: text.to_owned(),
            todo: todo.into_iter().collect(),
        }
    }

    /// The state of the server: the worst problem, then the others.
    pub(super) fn from_status(status: &ServerStatus) -> Self {
        let (worst, others) = status.split_headline();
        let remedy = worst.map(|problem| problem.remedy.as_str());
        let mut headline = Self::new(&status.title, &status.text, remedy).with_problems(others);
        let unlisted = status.unlisted().map(|text| (String::new(), text));
        headline.todo.extend(unlisted);
        headline
    }

    /// Adds a paragraph for each problem.
    pub(super) fn with_problems(mut self, problems: &[ProblemItem]) -> Self {
        self.todo.extend(problems.iter().map(|problem| {
            let rest = format!("{} {}", problem.text, problem.remedy);
            (problem.heading(), rest.trim().to_owned())
        }));
        self
    }
}

// === impl Figure ===

impl LegendEntry {
    /// A figure that is a field of the status, with words before and behind it.
    fn new(field: &'static str, value: f64, unit: &'static str, words: [&'static str; 2]) -> Self {
        let is_short = unit == PERCENT || value >= 9.95;
        let [before, after] = words;
        Self {
            class: "",
            before,
            field,
            value: if is_short {
                format!("{value:.0}")
            } else {
                format!("{value:.1}")
            },
            unit,
            after,
        }
    }

    /// A legend entry or a remark without a number.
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

    /// Returns the legend of the chart, with the figures of the last minute if there are any.
    pub(super) fn all(status: &ServerStatus) -> Vec<Self> {
        let (Some(rate), Some(shares)) = (status.queries_per_s, status.whole_percentages()) else {
            let legend = OUTCOMES.map(|(class, _, label)| Self::label(class, label));
            let idle = Self::label("", "No queries in the last minute");
            return legend.into_iter().chain([idle]).collect();
        };
        let mut all = vec![Self::new(
            "queries_per_s",
            rate,
            "",
            ["Last minute: ", " queries/s"],
        )];
        all.extend(
            OUTCOMES
                .into_iter()
                .zip(shares)
                .map(|((class, field, label), share)| Self {
                    class,
                    ..Self::new(field, share, PERCENT, ["", label])
                }),
        );
        all.extend(
            status
                .p99_ms
                .map(|time| Self::new("p99_ms", time, " ms", ["p99 latency ", ""])),
        );
        all
    }
}

// === impl ChangeLine ===

impl ChangeLine {
    /// A name that came or went.
    pub fn new(name: &str, came: bool, who: String, age: String) -> Self {
        Self {
            came,
            name: name.to_owned(),
            href: link("explain", &[("name", name)]),
            who,
            age,
        }
    }
}

// === impl StepLine ===

impl StepLine {
    /// What a directive says.
    pub(super) fn new(step: &ExplanationStep) -> Self {
        let kind = match &*step.step {
            "cache" => "cache",
            "forward" => "upstream",
            _ => "local",
        };
        let progress = match &*step.result {
            "answers" | "decides" => "here",
            "passes" => "by",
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

// === impl RowLine ===

impl RecordLine {
    /// A record.
    pub(super) fn new(row: &RecordItem) -> Self {
        let name = row.name.trim_end_matches('.');
        Self {
            href: link("explain", &[("name", name), ("type", &row.rtype)]),
            name: name.to_owned(),
            rtype: row.rtype.clone(),
            value: row.value.trim_end_matches('.').to_owned(),
            owner: row.owner.phrase(),
            state: row.state_phrase(),
        }
    }
}

/// The CSS class, the field of the status and the label of each band of the chart.
const OUTCOMES: [(&str, &str, &str); 4] = [
    ("land", "known_pct", " local"),
    ("shoal", "cached_pct", " cached"),
    ("deep", "upstream_pct", " forwarded"),
    ("fail", "failed_pct", " failed"),
];

/// The unit of shares.
const PERCENT: &str = " %";

/// Where a word may be broken: behind the dots of a name, but not within an address.
fn wrap_points(word: &str) -> Vec<String> {
    match word.contains(char::is_alphabetic) {
        true => word.split_inclusive('.').map(str::to_owned).collect(),
        false => vec![word.to_owned()],
    }
}

/// A page with parameters, those that are not empty.
pub(super) fn link(page: &str, parameters: &[(&str, &str)]) -> String {
    let mut link = page.to_owned();
    for (key, value) in parameters.iter().filter(|(_, value)| !value.is_empty()) {
        link.push(if link.contains('?') { '&' } else { '?' });
        link.push_str(key);
        link.push('=');
        link.push_str(&percent_encoded(value, b"-._~*"));
    }
    link
}
