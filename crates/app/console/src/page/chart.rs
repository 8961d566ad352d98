//! The charts of queries, stacked by outcome, as SVG.
//!
//! Positions are percentages, so that the plot stretches to any width while its text keeps its
//! size. Times are in UTC, and `live.js` replaces them with local ones.

use std::fmt;
use std::fmt::Write as _;
use std::time::Duration;

use askama::filters::{Html, escape};
use jiff::Timestamp;
use portolan_inspection::status::traffic::{CHART_POINTS, ChartSample};
use portolan_inspection::text::grouped;
use portolan_runtime::clock::unix_time;

/// A marker on the query chart for a name that was added or removed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ChartMarker {
    /// The time, from 0 at the left edge to 1 at the right edge.
    pub(crate) at: f64,
    /// The first label of the name.
    pub(crate) label: String,
    /// Whether the name was added.
    pub(crate) is_added: bool,
}

/// A time axis that ends now.
#[derive(Clone, Copy, Debug)]
pub struct TimeAxis {
    /// The description of the chart, for those who cannot see it.
    pub label: &'static str,
    /// The number of parts into which the axis is divided.
    pub parts: u8,
    /// The time that the axis covers.
    pub length: Duration,
}

const TEN_MINUTES: TimeAxis = TimeAxis {
    label: "Queries per second in the last ten minutes, by outcome",
    parts: 10,
    length: Duration::from_mins(10),
};

/// The horizontal distance between two points of the chart, in percent of its width.
const STEP: f64 = 100.0 / 112.0;

const MAX_MARKERS: usize = 8;
const MAX_LABEL: usize = 16;

/// The smallest horizontal distance between two markers, in percent of the chart's width.
const MARKER_SPACING: f64 = 2.4;

/// The bands of the stacked query chart, top first: for each query outcome, its CSS class and a
/// function for the share of queries in that band and those below it.
const BANDS: [(&str, QueryShareFn); 5] = [
    ("fail", |_| 1.0),
    ("blocked", |sample| 1.0 - sample.failed),
    ("deep", |sample| 1.0 - sample.failed - sample.blocked),
    ("shoal", |sample| sample.known + sample.cached),
    ("land", |sample| sample.known),
];

type QueryShareFn = fn(&ChartSample) -> f64;

struct ChartPlot {
    /// Each sample with its distance from the left edge, newest first.
    points: Vec<(f64, ChartSample)>,
    /// The sample of each of the equal intervals of the axis, newest first.
    intervals: Vec<Option<ChartSample>>,
    /// Whether the samples are numbers of queries, and not rates.
    has_counts: bool,
    axis: TimeAxis,
    /// The time of the right edge, since the Unix epoch.
    end: Duration,
    /// The difference in queries per second between two horizontal grid lines.
    tick: f64,
    /// The number of grid lines above zero.
    ticks: u8,
}

/// Draws the query chart as SVG from `samples`, given oldest first. The time before the first
/// sample stays empty.
pub(crate) fn chart(samples: &[ChartSample], markers: &[ChartMarker]) -> String {
    // A sample is plotted at the end of its interval. The first also marks where that begins.
    let newest_first = samples
        .iter()
        .rev()
        .chain(samples.first())
        .take(CHART_POINTS);
    let points: Vec<(f64, ChartSample)> = (0_u8..)
        .zip(newest_first)
        .map(|(age, sample)| ((100.0 - f64::from(age) * STEP).max(0.0), *sample))
        .collect();
    let intervals = (0..CHART_POINTS - 1).map(|age| samples.iter().rev().nth(age).copied());
    ChartPlot::new(points, intervals.collect(), false, TEN_MINUTES, unix_time()).to_svg(markers)
}

/// Draws `samples`, given oldest first, as steps that fill the whole axis. `end` is the time of its
/// right edge, since the Unix epoch.
pub fn history_chart(samples: &[ChartSample], axis: TimeAxis, end: Duration) -> String {
    let edge = |index: usize| 100.0 * index as f64 / samples.len() as f64;
    let points = samples
        .iter()
        .enumerate()
        .rev()
        .flat_map(|(index, sample)| [(edge(index + 1), *sample), (edge(index), *sample)]);
    let intervals = samples.iter().rev().copied().map(Some).collect();
    ChartPlot::new(points.collect(), intervals, true, axis, end).to_svg(&[])
}

impl ChartPlot {
    fn new(
        points: Vec<(f64, ChartSample)>,
        intervals: Vec<Option<ChartSample>>,
        has_counts: bool,
        axis: TimeAxis,
        end: Duration,
    ) -> Self {
        // Counts are whole numbers, so their grid lines are too.
        let lowest_peak = if has_counts { 5.0 } else { 1.0 };
        let peak = points
            .iter()
            .map(|(_, it)| it.rate)
            .fold(lowest_peak, f64::max);
        let magnitude = 10_f64.powf((peak / 5.0).log10().floor());
        let tick = [1.0, 2.0, 5.0]
            .into_iter()
            .map(|step| step * magnitude)
            .find(|step| step * 5.0 >= peak)
            .unwrap_or(10.0 * magnitude);
        let ticks = (1..5).find(|it| f64::from(*it) * tick >= peak).unwrap_or(5);
        Self {
            points,
            intervals,
            has_counts,
            axis,
            end,
            tick,
            ticks,
        }
    }

    /// Returns the distance of a rate from the top edge, in percent.
    fn y(&self, rate: f64) -> f64 {
        (100.0 - 100.0 * rate / (self.tick * f64::from(self.ticks))).clamp(0.0, 100.0)
    }

    fn to_svg(&self, markers: &[ChartMarker]) -> String {
        let mut svg = String::with_capacity(24 * 1024);
        // Writing to a string does not fail.
        let _ = self.draw(&mut svg, markers);
        svg
    }

    fn draw(&self, svg: &mut String, markers: &[ChartMarker]) -> fmt::Result {
        write!(
            svg,
            "<p class=\"readout\" aria-live=\"polite\"></p>\
             <svg role=\"img\" aria-label=\"{}\" tabindex=\"0\" data-format=\"{}\">",
            self.axis.label,
            self.axis.time_format().0
        )?;
        if let Some(&(start, _)) = self.points.last() {
            self.draw_bands(svg, start)?;
        }
        self.draw_axes(svg)?;
        self.draw_markers(svg, markers)?;
        self.draw_values(svg)?;
        svg.write_str("</svg>")
    }

    /// Returns the time at a fraction of the axis before its end, in seconds since the Unix epoch
    /// and as text.
    fn time_before_end(&self, parts: usize, of: usize) -> (i64, String) {
        let age = self.axis.length.as_secs() * parts as u64 / of as u64;
        let seconds = self.end.as_secs().saturating_sub(age);
        let seconds = seconds.try_into().unwrap_or_default();
        let time = Timestamp::from_second(seconds).unwrap_or_default();
        let text = time.strftime(self.axis.time_format().1);
        (seconds, format!("{text} UTC"))
    }

    /// Covers each interval with an invisible column, whose title has its start and its numbers.
    fn draw_values(&self, svg: &mut String) -> fmt::Result {
        let columns = self.intervals.len();
        write!(
            svg,
            "<svg class=\"values\" viewBox=\"0 0 {columns} 1\" preserveAspectRatio=\"none\">"
        )?;
        for (x, sample) in self.intervals.iter().rev().enumerate() {
            let Some(sample) = sample else { continue };
            let (seconds, time) = self.time_before_end(columns - x, columns);
            let numbers = numbers(sample, self.has_counts);
            write!(
                svg,
                "<rect x=\"{x}\" width=\"1\" height=\"1\">\
                 <title data-at=\"{seconds}\">{time} – {numbers}</title></rect>"
            )?;
        }
        svg.write_str("</svg>")
    }

    fn draw_bands(&self, svg: &mut String, start: f64) -> fmt::Result {
        svg.push_str("<svg viewBox=\"0 0 100 100\" preserveAspectRatio=\"none\">");
        let mut line = String::new();
        let mut bands = BANDS.iter().peekable();
        while let Some((class, share)) = bands.next() {
            // An empty band would show as a colored fringe around the one below it.
            let is_empty = bands.peek().is_some_and(|(_, below)| {
                self.points
                    .iter()
                    .all(|(_, it)| it.rate * (share(it) - below(it)) < 1e-9)
            });
            if is_empty {
                continue;
            }
            line.clear();
            for (x, sample) in &self.points {
                write!(line, " {x:.1} {:.1}", self.y(sample.rate * share(sample)))?;
            }
            write!(svg, "<path class=\"{class}\" d=\"M{line}V100H100z\"/>")?;
        }
        write!(svg, "<path class=\"coast\" d=\"M{line}\"/></svg>")?;
        if start > STEP / 2.0 {
            write!(
                svg,
                "<line class=\"start\" x1=\"{start:.1}%\" x2=\"{start:.1}%\" y2=\"100%\"/>"
            )?;
        }
        // The label needs room on a narrow screen too.
        if start > 40.0 {
            write!(
                svg,
                "<text x=\"{start:.1}%\" dx=\"-10\" y=\"18\">Server started</text>"
            )?;
        }
        Ok(())
    }

    fn draw_axes(&self, svg: &mut String) -> fmt::Result {
        for index in 0..=self.ticks {
            let rate = f64::from(index) * self.tick;
            let y = self.y(rate);
            let label = axis_label(rate);
            write!(
                svg,
                "<line class=\"grid\" x2=\"100%\" y1=\"{y:.1}%\" y2=\"{y:.1}%\"/>\
                 <text x=\"-7\" y=\"{y:.1}%\" dy=\"4\">{label}</text>"
            )?;
        }
        svg.push_str("<rect class=\"neat\" width=\"100%\" height=\"100%\"/><g class=\"time\">");
        let parts = self.axis.parts;
        for part in (1..=parts).rev() {
            let x = f64::from(parts - part) * 100.0 / f64::from(parts);
            let (seconds, time) = self.time_before_end(part.into(), parts.into());
            let class = if part % 2 == 0 { "major" } else { "minor" };
            write!(
                svg,
                "<rect class=\"ticks\" x=\"{x:.1}%\" y=\"100%\" width=\"1\" height=\"5\"/>\
                 <text class=\"{class}\" x=\"{x:.1}%\" y=\"100%\" dy=\"22\" data-at=\"{seconds}\">{time}</text>"
            )?;
        }
        svg.write_str("<text x=\"100%\" y=\"100%\" dy=\"22\">now</text></g>")
    }

    /// Draws the newest markers of added and removed names that fit without overlapping, on top of
    /// the chart's band of locally answered queries.
    fn draw_markers(&self, svg: &mut String, markers: &[ChartMarker]) -> fmt::Result {
        let Some(&(start, first)) = self.points.last() else {
            return Ok(());
        };
        svg.push_str("<g class=\"ports\">");
        let mut taken: Vec<f64> = Vec::new();
        for marker in markers
            .iter()
            .filter(|marker| (0.0..=1.0).contains(&marker.at))
        {
            let x = (marker.at * 100.0).max(start).clamp(0.8, 99.2);
            if taken.len() >= MAX_MARKERS || taken.iter().any(|it| (it - x).abs() < MARKER_SPACING)
            {
                continue;
            }
            taken.push(x);
            let sample = self
                .points
                .iter()
                .find(|(at, _)| *at <= x + STEP / 2.0)
                .map_or(first, |(_, sample)| *sample);
            let y = self.y(sample.rate * sample.known);
            let class = if marker.is_added { "came" } else { "went" };
            let (offset, side) = if y < 50.0 {
                (-9, "below")
            } else {
                (9, "above")
            };
            let label: String = marker.label.chars().take(MAX_LABEL).collect();
            let Ok(label) = escape(label, Html);
            write!(
                svg,
                "<svg x=\"{x:.1}%\" y=\"{y:.1}%\"><circle r=\"3.2\" class=\"{class}\"/>\
                 <text class=\"{side}\" transform=\"rotate(-90)\" x=\"{offset}\" y=\"4\">{label}</text></svg>"
            )?;
        }
        svg.write_str("</g>")
    }
}

impl TimeAxis {
    /// Returns the name by which `live.js` knows the format of the times, and its pattern.
    fn time_format(self) -> (&'static str, &'static str) {
        match self.length.as_secs() / 3_600 {
            ..=24 => ("time", "%H:%M"),
            25..=168 => ("weekday", "%a %H:%M"),
            _ => ("date", "%-d %b"),
        }
    }
}

/// Describes the sample, such as `1,200 queries, 30 blocked`.
fn numbers(sample: &ChartSample, is_count: bool) -> String {
    let number = |share: f64| {
        if is_count {
            grouped((sample.rate * share).round())
        } else {
            format!("{:.1}", sample.rate * share)
        }
    };
    let mut text = match number(1.0) {
        all if !is_count => format!("{all} queries/s"),
        all if all == "1" => "1 query".to_owned(),
        all => format!("{all} queries"),
    };
    for (share, outcome) in [(sample.blocked, "blocked"), (sample.failed, "failed")] {
        if share > 0.0 {
            text = format!("{text}, {} {outcome}", number(share));
        }
    }
    text
}

/// Formats a rate in at most four characters, such as `0.2`, `500` or `1.5k`.
fn axis_label(rate: f64) -> String {
    let (number, suffix) = match rate {
        1e6.. => (rate / 1e6, "M"),
        1e3.. => (rate / 1e3, "k"),
        _ => (rate, ""),
    };
    format!("{}{suffix}", format!("{number:.1}").trim_end_matches(".0"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(rate: f64) -> ChartSample {
        ChartSample {
            known: 0.25,
            cached: 0.25,
            blocked: 0.0,
            failed: 0.25,
            rate,
        }
    }

    #[test]
    fn outcomes_are_stacked_rates_and_nothing_is_drawn_before_the_start() {
        let svg = chart(&[sample(40.0), sample(0.0)], &[]);
        for (class, y) in [("fail", 0), ("deep", 25), ("shoal", 50), ("land", 75)] {
            let path = format!("\"{class}\" d=\"M 100.0 100.0 99.1 {y}.0 98.2 {y}.0V100H100z\"");
            assert!(svg.contains(&path), "{path} in {svg}");
        }
        assert!(!chart(&[], &[]).contains("<path"));
    }

    #[test]
    fn the_axes_are_labeled_and_reach_the_peak() {
        for (peak, top) in [
            (0.0, "1"),
            (4.7, "5"),
            (12.0, "15"),
            (1_400.0, "1.5k"),
            (2e6, "2M"),
        ] {
            let svg = chart(&[sample(peak)], &[]);
            assert!(
                svg.contains(&format!("y=\"0.0%\" dy=\"4\">{top}<")),
                "{peak}: {svg}"
            );
            assert!(svg.contains(" UTC</text>") && svg.contains(">now<"));
        }
    }

    #[test]
    fn the_axis_and_the_values_have_clock_times() {
        // Friday, 15 January 2027, 08:00 UTC.
        let end = Duration::from_hours(500_000);
        for (hours, start, middle) in [
            (24, "08:00", "20:00"),
            (168, "Fri 08:00", "Mon 20:00"),
            (2_160, "17 Oct", "1 Dec"),
        ] {
            let axis = TimeAxis {
                label: "",
                parts: 2,
                length: Duration::from_hours(hours),
            };
            let svg = history_chart(&[sample(1_200.0), ChartSample::default()], axis, end);
            let seconds = end.as_secs() - hours * 3_600;
            for text in [
                format!("data-at=\"{seconds}\">{start} UTC</text>"),
                format!("{seconds}\">{start} UTC – 1,200 queries, 300 failed</title>"),
                format!(">{middle} UTC – 0 queries</title>"),
            ] {
                assert!(svg.contains(&text), "{text} in {svg}");
            }
        }
        let svg = chart(&[sample(2.0)], &[]);
        assert_eq!(svg.matches("<title").count(), 1);
        assert!(svg.contains("x=\"111\"") && svg.contains("2.0 queries/s, 0.5 failed<"));
    }

    #[test]
    fn the_chart_is_small_and_labels_are_escaped() {
        let marker = |n: u8| ChartMarker {
            at: f64::from(n) / 99.0,
            label: "<script>alert".to_owned(),
            is_added: true,
        };
        let markers: Vec<ChartMarker> = (0..100).map(marker).collect();
        let svg = chart(&[sample(12.4); 200], &markers);
        assert!(svg.len() < 28 * 1024, "{} bytes", svg.len());
        assert!(!svg.contains("<script>") && !svg.contains("Server started"));
        assert_eq!(svg.matches("<circle").count(), MAX_MARKERS);
    }
}
