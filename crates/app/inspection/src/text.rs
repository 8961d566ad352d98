//! Helpers for building sentences, and for formatting names and times.

pub mod age;
pub mod search;

use std::time::{Duration, SystemTime};

use portolan_proto::{Name, is_reverse};
use portolan_runtime::clock::wall_time;

/// Joins items into an English list such as `a, b and c`.
pub(crate) fn join_list(parts: &[String]) -> String {
    match parts {
        [] => String::new(),
        [one] => one.clone(),
        [before @ .., last] => format!("{} and {last}", before.join(", ")),
    }
}

/// Joins the first `max` items into an English list that ends with the number of omitted ones.
pub fn join_abridged(parts: &[String], max: usize) -> String {
    match parts.len().checked_sub(max) {
        None | Some(0) => join_list(parts),
        Some(more) => {
            let mut listed: Vec<String> = parts.iter().take(max).cloned().collect();
            listed.push(format!("{more} more"));
            join_list(&listed)
        }
    }
}

/// Returns a number with its unit, such as `1 name` or `2,000 names`.
pub fn count(count: usize, noun: &str) -> String {
    match count {
        1 => format!("1 {noun}"),
        _ => format!("{} {noun}s", grouped(count)),
    }
}

/// Formats a whole number with commas between the thousands, such as `12,345`.
pub fn grouped(number: impl ToString) -> String {
    let mut text = number.to_string();
    for position in (1..text.len().saturating_sub(2)).rev().step_by(3) {
        text.insert(position, ',');
    }
    text
}

/// Capitalizes the first character, for the start of a sentence. Paths are unaffected.
pub fn capitalize(text: &str) -> String {
    let mut characters = text.chars();
    match characters.next() {
        Some(first) => first.to_uppercase().chain(characters).collect(),
        None => String::new(),
    }
}

/// Formats a time as RFC 3339 in UTC, in whole seconds.
pub fn format_timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string()
}

/// Returns the time elapsed since `time`, or zero if it is in the future.
pub fn elapsed_since(time: SystemTime) -> Duration {
    wall_time().duration_since(time).unwrap_or_default()
}

/// Returns whether `name` is a forward name, that is, neither the root nor a reverse name.
pub fn is_forward_name(name: &Name) -> bool {
    !name.is_root() && !is_reverse(name.as_wire())
}

/// Formats a name for display, without the trailing dot.
pub fn display_name(name: &Name) -> String {
    if name.is_root() {
        return ".".to_owned();
    }
    let text = name.to_string();
    text.trim_suffix('.').to_owned()
}

/// The number of members that a sentence names.
pub const MAX_NAMED_MEMBERS: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_joined_in_english() {
        let parts = ["a", "b", "c", "d"].map(str::to_owned);
        assert_eq!(join_list(&parts[..1]), "a");
        assert_eq!(join_list(&parts[..2]), "a and b");
        assert_eq!(join_list(&parts[..3]), "a, b and c");
        assert_eq!(join_abridged(&parts, 2), "a, b and 2 more");
        assert_eq!(join_abridged(&parts, 4), "a, b, c and d");
    }
}
