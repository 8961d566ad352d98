//! The chart of what became of questions: a coast, drawn from left to right.
//!
//! Land is what this server knew itself, shallow water what the cache had, deep water what
//! upstreams were asked, and the magenta of warnings what failed. Names that came are ports
//! on the coast, open rings are names that went.

use std::fmt::Write as _;

/// What became of the questions of a while.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// Share of those about names that are known here, from 0 to 1.
    pub known: f64,
    /// Share of those that were answered from the cache.
    pub cached: f64,
    /// Share of those that failed.
    pub failed: f64,
    /// Questions a second.
    pub rate: f64,
}

/// A name that came or went.
#[derive(Clone, Debug, PartialEq)]
pub struct Port {
    /// When, from 0 on the left to 1 on the right.
    pub at: f64,
    /// Its first label.
    pub label: String,
    /// Whether it came.
    pub came: bool,
}

/// How many points a coast has. One is drawn every [`STEP`].
pub const POINTS: usize = 113;

/// From one point to the next.
const STEP: usize = 10;

/// Width and height of the water.
const WIDTH: f64 = 1_120.0;
const HEIGHT: f64 = 270.0;

/// How many ports there are at most.
const MAX_PORTS: usize = 8;

/// The least distance between two ports, and the longest label, which stands upright.
const NEAR: f64 = 26.0;
const MAX_LABEL: usize = 16;

/// How many samples are between two depths that are written down.
const SOUNDING: usize = 12;

/// Draws the last [`POINTS`] samples, oldest first, with ports. Those that are not there yet
/// are as the first, without its failures.
pub(crate) fn coast(samples: &[Sample], ports: &[Port]) -> String {
    let first = samples.first().copied().unwrap_or_default();
    let first = Sample {
        failed: 0.0,
        ..first
    };
    let missing = POINTS.saturating_sub(samples.len());
    let skipped = samples.len().saturating_sub(POINTS);
    let all = std::iter::repeat_n(first, missing).chain(samples.iter().skip(skipped).copied());
    let all: Vec<Sample> = all.collect();
    let land: Vec<f64> = all.iter().map(|it| HEIGHT * (1.0 - it.known)).collect();
    let shoal = all
        .iter()
        .zip(&land)
        .map(|(it, land)| land - HEIGHT * it.cached);
    let failed = all.iter().map(|it| HEIGHT * it.failed);
    let (shoal, failed) = (line(shoal), line(failed));
    let coast = line(land.iter().copied());
    let mut svg = String::with_capacity(6 * 1024);
    // Writing to a string does not fail.
    let _ = write!(
        svg,
        "<svg viewBox=\"0 0 1120 280\" preserveAspectRatio=\"xMaxYMid slice\" aria-hidden=\"true\">\
         <svg y=\"5\" width=\"1120\" height=\"270\"><path class=\"deep\" d=\"M0 0h1120v270H0z\"/>\
         <path class=\"fail\" d=\"{failed}V0H0z\"/><path class=\"shoal\" d=\"{shoal}V270H0z\"/>\
         <path class=\"rhumb\" d=\"{RHUMBS}\"/><path class=\"rose\" d=\"M872 50l3 13 13 3-13 3-3 \
         13-3-13-13-3 13-3z\"/><path class=\"land\" d=\"{coast}V270H0z\"/>\
         <path class=\"coast\" d=\"{coast}\"/><g class=\"sound\">"
    );
    let soundings = all.iter().zip(&land).enumerate();
    let soundings = soundings.skip(SOUNDING / 2).step_by(SOUNDING);
    // Nobody measured what was before the first sample.
    let soundings = soundings.filter(|(index, _)| *index >= missing);
    for (index, (sample, land)) in soundings.filter(|(_, (sample, _))| sample.rate > 0.0) {
        let depth = (land * 0.55).clamp(20.0, HEIGHT - 8.0);
        let rate = match sample.rate {
            rate if rate < 9.5 => format!("{rate:.1}"),
            rate => format!("{rate:.0}"),
        };
        let x = index * STEP;
        let class = match HEIGHT * sample.failed > depth - 10.0 {
            true => " class=\"warned\"",
            false => "",
        };
        let _ = write!(svg, "<text{class} x=\"{x}\" y=\"{depth:.0}\">{rate}</text>");
    }
    svg.push_str("</g><g class=\"ports\">");
    draw_ports(&mut svg, ports, &land);
    svg.push_str(
        "</g></svg><path class=\"ticks\" d=\"M0 2.5h112M224 2.5h112M448 2.5h112M672 2.5h112M896 \
         2.5h112M0 277.5h112M224 277.5h112M448 277.5h112M672 277.5h112M896 277.5h112\"/>\
         <path class=\"neat\" d=\"M0 .5h1120M0 5.5h1120M0 274.5h1120M0 279.5h1120\"/></svg>",
    );
    svg
}

/// Draws the last ports that have room, each on the coast, with its label on the land.
fn draw_ports(svg: &mut String, ports: &[Port], land: &[f64]) {
    let mut taken: Vec<f64> = Vec::new();
    for port in ports.iter().filter(|port| (0.0..=1.0).contains(&port.at)) {
        let x = (port.at * WIDTH).clamp(8.0, WIDTH - 8.0);
        if taken.len() >= MAX_PORTS || taken.iter().any(|other| (other - x).abs() < NEAR) {
            continue;
        }
        taken.push(x);
        let y = land_at(land, x).clamp(6.0, HEIGHT - 6.0);
        let class = if port.came { "came" } else { "went" };
        let mut label = String::new();
        for character in port.label.chars().take(MAX_LABEL) {
            escape(character, &mut label);
        }
        // Where the land has no room for it, its label stands in the water above.
        let letters = label_width(&port.label);
        let (x_of_label, place) = match HEIGHT - y > letters + 16.0 {
            true => (-9, "below"),
            false => (9, "above"),
        };
        let _ = write!(
            svg,
            "<g transform=\"translate({x:.0} {y:.0})\"><circle r=\"3.2\" class=\"{class}\"/>\
             <text class=\"{place}\" transform=\"rotate(-90)\" x=\"{x_of_label}\" \
             y=\"4\">{label}</text></g>"
        );
    }
}

/// How long a label is at most.
fn label_width(label: &str) -> f64 {
    let letters = label.chars().take(MAX_LABEL).map(|_| 7.5);
    letters.sum()
}

/// Where the coast is at a distance from the left.
fn land_at(land: &[f64], x: f64) -> f64 {
    let mut nearest = HEIGHT;
    let mut at = 0.0;
    for y in land {
        if at <= x {
            nearest = *y;
        }
        at += WIDTH / 112.0;
    }
    nearest
}

/// A line through some heights, from left to right.
fn line(heights: impl Iterator<Item = f64>) -> String {
    let mut path = String::new();
    let mut before = 0_i32;
    for (index, height) in heights.enumerate() {
        let height: i32 = format!("{:.0}", height.clamp(0.0, HEIGHT))
            .parse()
            .unwrap_or(0);
        let _ = match index {
            0 => write!(path, "M0 {height}l"),
            _ => write!(path, "{STEP} {} ", height - before),
        };
        before = height;
    }
    path.trim_end().to_owned()
}

/// Writes a character as text of a page.
fn escape(character: char, out: &mut String) {
    match character {
        '<' => out.push_str("&lt;"),
        '>' => out.push_str("&gt;"),
        '&' => out.push_str("&amp;"),
        '"' => out.push_str("&quot;"),
        _ => out.push(character),
    }
}

/// The lines of compass points from two roses, as charts of that kind have them.
const RHUMBS: &str = "M872 66l1100 0M872 66l1079 215M872 66l1016 421M872 66l915 611M872 66l778 \
    778M872 66l611 915M872 66l421 1016M872 66l215 1079M872 66l0 1100M872 66l-215 1079M872 66l-421 \
    1016M872 66l-611 915M872 66l-778 778M872 66l-915 611M872 66l-1016 421M872 66l-1079 215M872 \
    66l-1100 0M872 66l-1079 -215M872 66l-1016 -421M872 66l-915 -611M872 66l-778 -778M872 66l0 \
    -1100M872 66l778 -778M872 66l915 -611M872 66l1016 -421M872 66l1079 -215M196 118l1100 0M196 \
    118l1016 421M196 118l778 778M196 118l421 1016M196 118l0 1100M196 118l-421 1016M196 118l-778 \
    778M196 118l-1016 -421M196 118l-778 -778M196 118l-421 -1016M196 118l0 -1100M196 118l421 \
    -1016M196 118l778 -778M196 118l1016 -421";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_has_failed_before_the_first_sample() {
        let failed = Sample {
            failed: 1.0,
            ..Sample::default()
        };
        assert!(coast(&[failed], &[]).contains("class=\"fail\" d=\"M0 0l"));
    }

    #[test]
    fn a_coast_is_small_and_whatever_is_written_there_is_text() {
        let sample = |index: usize| Sample {
            known: if index.is_multiple_of(2) { 0.38 } else { 0.31 },
            cached: 0.51,
            failed: 0.0,
            rate: 12.4,
        };
        let samples: Vec<Sample> = (0..200).map(sample).collect();
        let port = |at: f64| Port {
            at,
            label: "<script>alert".to_owned(),
            came: true,
        };
        let ports: Vec<Port> = (0..100).map(|n| port(f64::from(n) / 99.0)).collect();
        let svg = coast(&samples, &ports);
        assert!(svg.len() < 8 * 1024, "{} octets", svg.len());
        assert!(!svg.contains("<script>"));
        assert_eq!(svg.matches("<circle").count(), MAX_PORTS);
        assert!(svg.contains(">12</text>"));
        assert!(coast(&[], &[]).len() < 4 * 1024);
    }
}
