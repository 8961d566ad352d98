//! Marks the times in a sentence of the API, so that the browser shows them in its own time zone.

use std::time::SystemTime;

use jiff::civil::{Date, Time};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use portolan_runtime::clock::wall_time;

/// A piece of a sentence, with the time that it stands for if it is one.
type SentencePart<'a> = (&'a str, Option<Timestamp>);

const UTC: &str = " UTC";

/// Splits a text at each time such as `at 14:02 UTC` or `at 14:02 UTC on 2026-11-20`. A time without
/// a date is the last such time.
pub(crate) fn split_times(text: &str) -> Vec<SentencePart<'_>> {
    split_times_at(text, wall_time())
}

fn split_times_at(text: &str, now: SystemTime) -> Vec<SentencePart<'_>> {
    let mut parts = Vec::new();
    let mut done = 0;
    let piece = |start, end| text.get(start..end).unwrap_or_default();
    for (position, word) in text.match_indices("at ") {
        let start = position + word.len();
        if let Some((length, time)) = read_time(piece(start, text.len()), now) {
            parts.push((piece(done, start), None));
            done = start + length;
            parts.push((piece(start, done), Some(time)));
        }
    }
    parts.push((piece(done, text.len()), None));
    parts
}

/// Returns the length and the value of the time at the start of `text`.
fn read_time(text: &str, now: SystemTime) -> Option<(usize, Timestamp)> {
    let (clock, rest) = text.split_at_checked("14:02".len())?;
    let clock = Time::strptime("%H:%M", clock).ok()?;
    let rest = rest.strip_prefix(UTC)?;
    let on = |date: Date| Offset::UTC.to_timestamp(date.to_datetime(clock)).ok();
    if let Some((date, rest)) = rest.split_at_checked(" on 2026-11-20".len())
        && let Ok(date) = Date::strptime(" on %Y-%m-%d", date)
    {
        return Some((text.len() - rest.len(), on(date)?));
    }
    // The clock of another member may be ahead.
    let latest = Timestamp::try_from(now).ok()?;
    let latest = latest.checked_add(SignedDuration::from_hours(1)).ok()?;
    let today = Offset::UTC.to_datetime(latest).date();
    let time = on(today)
        .filter(|time| *time <= latest)
        .or_else(|| on(today.yesterday().ok()?))?;
    Some((text.len() - rest.len(), time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_in_utc_are_found_with_and_without_a_date() {
        let now: Timestamp = "2026-11-21T00:10:00Z".parse().unwrap();
        let text =
            "Set at 14:02 UTC on 2026-01-20, asked at 23:50 UTC, at 00:05 UTC, at 21:00, at é.";
        let parts = split_times_at(text, now.try_into().unwrap());
        assert_eq!(String::from_iter(parts.iter().map(|part| part.0)), text);
        let times = (parts.iter()).filter_map(|(text, time)| Some(format!("{text}={}", (*time)?)));
        let expected = [
            "14:02 UTC on 2026-01-20=2026-01-20T14:02:00Z",
            "23:50 UTC=2026-11-20T23:50:00Z",
            "00:05 UTC=2026-11-21T00:05:00Z",
        ];
        assert_eq!(Vec::from_iter(times), expected);
    }
}
