//! An SVG bar chart with one group of bars per part and one for memory.

use super::part::QueryPart;
use super::rounds::PartResults;
use crate::load::RoundSample;
use crate::servers;
use crate::statistics::mebibytes;

/// A titled group of bars that share a scale.
struct BarGroup {
    title: String,
    /// The server name and value of each bar.
    bars: Vec<(String, f64)>,
}

/// Renders all results as an SVG image.
pub(crate) fn svg(all: &[PartResults]) -> String {
    let large = all.iter().find(|results| results.part == QueryPart::Large);
    let groups: Vec<_> = all
        .iter()
        .map(BarGroup::for_part)
        .chain(large.map(BarGroup::for_memory))
        .collect();
    let lines: usize = groups.iter().map(|group| group.bars.len() + 2).sum();
    let height = MARGIN * 2 + lines * LINE;
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    let mut y = MARGIN;
    for group in groups {
        y += LINE;
        let title = &group.title;
        text += &format!("<text x=\"{MARGIN}\" y=\"{y}\" font-weight=\"bold\">{title}</text>\n");
        let most = group
            .bars
            .iter()
            .map(|(_, length)| *length)
            .fold(f64::MIN_POSITIVE, f64::max);
        for (name, length) in group.bars {
            y += LINE;
            let width = length / most * BAR;
            let fill = if name.starts_with("portolan") {
                "#1b6ca8"
            } else {
                "#b8b8b8"
            };
            let top = y - LINE * 3 / 4;
            let after = LABEL + width + 6.0;
            // Show three significant digits.
            let digits = match length {
                ..10.0 => 2,
                10.0..100.0 => 1,
                _ => 0,
            };
            text += &format!(
                "<text x=\"{MARGIN}\" y=\"{y}\">{name}</text>\
                 <rect x=\"{LABEL}\" y=\"{top}\" width=\"{width:.1}\" height=\"14\" \
                 fill=\"{fill}\"/><text x=\"{after:.1}\" y=\"{y}\">{length:.digits$}</text>\n",
            );
        }
        y += LINE;
    }
    text += "</svg>\n";
    text
}

impl BarGroup {
    /// Builds the group for a part's main metric.
    fn for_part(results: &PartResults) -> Self {
        let title = results.part.title();
        let (what, length): (_, fn(&RoundSample) -> f64) = match results.part {
            QueryPart::Latency => ("us until half of the responses", |it| it.p50),
            QueryPart::Churn => ("us until 99 of 100 responses", |it| it.p99),
            _ => ("us of processor time a response", |it| it.cost),
        };
        let bars = results
            .rows
            .iter()
            .map(|row| (row.name.clone(), row.median(length)));
        Self {
            title: format!("{title}: {what}"),
            bars: bars.collect(),
        }
    }

    /// Builds the group for the servers' resident memory.
    fn for_memory(results: &PartResults) -> Self {
        let bars = results.rows.iter().filter(|row| row.name != servers::ECHO);
        Self {
            title: "100,000 local names: MiB of resident memory".to_owned(),
            bars: bars
                .map(|row| (row.name.clone(), mebibytes(row.resident_kib)))
                .collect(),
        }
    }
}

const WIDTH: usize = 860;

/// The x coordinate at which the bars start.
const LABEL: f64 = 240.0;

/// The length of the longest bar.
const BAR: f64 = 530.0;

const LINE: usize = 20;

/// The margin around the image.
const MARGIN: usize = 12;
