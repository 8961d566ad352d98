//! Merges the lines of a long forwarding list that differ only in their zone.
//!
//! A stanza has its own upstream state, sockets and tasks, which take kilobytes. Public lists name
//! 100,000 zones for the same upstream, so such lines become one stanza with many zones.

use std::mem;

use foldhash::HashMap;
use portolan_corefile::position::Located;
use portolan_proto::Name;

use crate::config::ForwardConfig;

/// The number of `forward` lines in a block up to which each keeps its own upstream state.
const MAX_UNMERGED_LINES: usize = 100;

/// The number of most recent groups that a line is compared with, which keeps merging linear.
const MAX_COMPARED_GROUPS: usize = 256;

/// Lines with equal settings.
struct LineGroup {
    /// The first line, with the root in place of its zone, so that settings can be compared.
    settings: Located<ForwardConfig>,
    from: Name,
    /// The zones of the other lines.
    merged: Vec<Located<Name>>,
    /// Whether an earlier line takes all names of the first line. Lines that are shadowed like this
    /// are kept apart from the others, so that `portolan check` reports only them as unreachable.
    is_shadowed: bool,
}

/// The last groups that forward a zone or parts of it.
#[derive(Clone, Copy, Default)]
struct LastGroups {
    /// The last group that forwards exactly this zone.
    exact: Option<usize>,
    /// The last group that forwards this zone or one below it.
    within: Option<usize>,
    /// Whether a line for exactly this zone leaves none of its names to later lines.
    takes_all_names: bool,
}

/// The zones of the lines that have been put into groups so far.
#[derive(Default)]
struct ForwardedZones(HashMap<Name, LastGroups>);

impl ForwardedZones {
    /// Returns the position of the last group that forwards `from`, or a zone above or below it.
    fn last_overlapping_group(&self, from: &Name) -> Option<usize> {
        let enclosing = from
            .ancestors()
            .filter_map(|zone| self.0.get(&zone)?.exact)
            .max();
        let within = self.0.get(from).and_then(|last| last.within);
        enclosing.max(within)
    }

    /// Returns whether an earlier line takes all names of `from`.
    fn is_shadowed(&self, from: &Name) -> bool {
        from.ancestors()
            .any(|zone| self.0.get(&zone).is_some_and(|last| last.takes_all_names))
    }

    /// Records that the group at `position` forwards `from` with these `settings`.
    fn record(&mut self, from: &Name, settings: &ForwardConfig, position: usize) {
        let last = self.0.entry(from.clone()).or_default();
        last.exact = Some(position);
        last.takes_all_names |= takes_all_names(settings);
        for zone in from.ancestors() {
            let within = &mut self.0.entry(zone).or_default().within;
            *within = Some(position).max(*within);
        }
    }
}

/// Merges lines with equal settings if there are many. Every name is still forwarded with the same
/// settings, because a line never moves ahead of another whose zone overlaps with its own.
pub(super) fn merge_lines(lines: Vec<Located<ForwardConfig>>) -> Vec<Located<ForwardConfig>> {
    if lines.len() <= MAX_UNMERGED_LINES {
        return lines;
    }
    let mut groups: Vec<LineGroup> = Vec::new();
    let mut zones = ForwardedZones::default();
    zones.0.reserve(lines.len());
    for mut line in lines.into_iter().flat_map(split_range) {
        // Without its zone, the line can be compared with the settings of a group.
        let from = mem::replace(&mut line.from, Name::root());
        let is_shadowed = zones.is_shadowed(&from);

        // A line must not move ahead of one whose zone overlaps with its own.
        let earliest = zones.last_overlapping_group(&from).unwrap_or(0);
        let position = match find_joinable_group(&groups, earliest, &line, is_shadowed) {
            Some(position) if !from.is_root() => position,
            _ => groups.len(),
        };

        zones.record(&from, &line, position);
        match groups.get_mut(position) {
            Some(group) => group.merged.push(Located::new(from, &line.position)),
            None => groups.push(LineGroup {
                settings: line,
                from,
                merged: Vec::new(),
                is_shadowed,
            }),
        }
    }
    groups.into_iter().map(LineGroup::into_line).collect()
}

/// Returns the position of the last group that `line` can join, at `earliest` or later.
fn find_joinable_group(
    groups: &[LineGroup],
    earliest: usize,
    line: &Located<ForwardConfig>,
    is_shadowed: bool,
) -> Option<usize> {
    let first_compared = earliest.max(groups.len().saturating_sub(MAX_COMPARED_GROUPS));
    (first_compared..groups.len()).rfind(|&position| {
        let group = &groups[position];
        is_mergeable(&group.from, &group.settings)
            && group.is_shadowed == is_shadowed
            && group.settings == *line
    })
}

/// Returns a line for each zone of a line that has an address range.
fn split_range(mut line: Located<ForwardConfig>) -> Vec<Located<ForwardConfig>> {
    let others = mem::take(&mut line.merged);
    let mut lines = vec![line; others.len() + 1];
    for (line, zone) in lines.iter_mut().skip(1).zip(others.iter()) {
        line.from = zone.value.clone();
    }
    lines
}

/// Returns whether a line means the same if it has further zones.
fn is_mergeable(from: &Name, settings: &ForwardConfig) -> bool {
    !from.is_root() && settings.max_concurrent == 0 && takes_all_names(settings)
}

/// Returns whether a line passes none of the names in its zone on to later lines.
fn takes_all_names(settings: &ForwardConfig) -> bool {
    settings.except.is_empty() && !settings.may_fall_through()
}

impl LineGroup {
    fn into_line(mut self) -> Located<ForwardConfig> {
        self.merged.sort_by(|a, b| a.value.cmp(&b.value));
        self.merged.dedup();
        self.settings.from = self.from;
        self.settings.merged = self.merged.into();
        self.settings
    }
}

#[cfg(test)]
mod tests {
    use portolan_corefile::position::SourcePosition;
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::UpstreamConfig;

    fn line(zone: &str, port: u16) -> Located<ForwardConfig> {
        let config = ForwardConfig {
            from: zone.parse().unwrap(),
            upstreams: vec![UpstreamConfig::Addr(([192, 0, 2, 1], port).into())],
            ..ForwardConfig::default()
        };
        Located::new(config, &SourcePosition::start_of("Corefile"))
    }

    /// Returns a list that alternates between two upstreams.
    fn list(length: u16) -> Vec<Located<ForwardConfig>> {
        (0..length)
            .map(|number| line(&format!("zone{number}.test"), 1 + number % 2))
            .collect()
    }

    #[test]
    fn only_long_lists_are_merged() {
        assert_eq!(merge_lines(list(100)), list(100));
        let merged = merge_lines([list(1_000), vec![line(".", 1)]].concat());
        let sizes: Vec<usize> = merged.iter().map(|it| it.zones().count()).collect();
        assert_eq!(sizes, [500, 500, 1]);
    }

    #[test]
    fn lines_with_a_limit_of_their_own_are_not_merged() {
        let mut lines = list(200);
        for line in &mut lines {
            line.max_concurrent = 10;
        }
        assert_eq!(merge_lines(lines.clone()), lines);
    }

    #[test]
    fn an_unreachable_line_is_kept_apart_from_lines_that_a_fallback_reaches() {
        let mut first = line("test", 3);
        first.next_on_nodata = true;
        let merged = merge_lines([vec![first, line("zone0.test", 4)], list(200)].concat());
        let sizes: Vec<usize> = merged.iter().map(|it| it.zones().count()).collect();
        assert_eq!(sizes, [1, 1, 1, 100, 99]);
    }

    #[test]
    fn every_name_keeps_its_upstream() {
        let random_zone = |rng: &mut StdRng| {
            (0..rng.random_range(2..5))
                .map(|_| format!("l{}.", rng.random_range(0..7)))
                .collect::<String>()
        };
        for seed in 0..20 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let lines: Vec<_> = (0..150)
                .map(|_| line(&random_zone(rng), rng.random_range(1..4)))
                .collect();
            let merged = merge_lines(lines.clone());
            assert!(merged.len() < lines.len() * 2 / 3, "seed {seed}");
            for name in lines.iter().map(|line| &line.from) {
                let upstreams = |lines: &[Located<ForwardConfig>]| {
                    lines
                        .iter()
                        .find(|it| it.covers(name))
                        .map(|it| it.upstreams.clone())
                };
                assert_eq!(upstreams(&merged), upstreams(&lines), "seed {seed}: {name}");
            }
        }
    }
}
