//! The range of time that a search covers.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use portolan_console::http::parameters::UrlParameterError;
use portolan_console::http::url::form_field;
use portolan_household::time_zone;

use crate::HistoryFilter;

/// The value of `since` that selects the most recent night.
pub(super) const LAST_NIGHT: &str = "night";

/// The hours at which a night starts and ends.
const NIGHT: (i8, i8) = (18, 8);

/// Narrows a filter by the parameters `from`, `to` and `since=night`, which are in the time zone
/// `zone`. `now` is the time since the Unix epoch.
pub(super) fn apply_range(
    filter: &mut HistoryFilter,
    query: &str,
    now: Duration,
) -> Result<(), UrlParameterError> {
    let field =
        |name| Some(form_field(query, name)?.trim().to_owned()).filter(|text| !text.is_empty());
    let zone = || {
        field("zone").map_or(Ok(TimeZone::UTC), |name| {
            time_zone(&name).map_err(|detail| UrlParameterError::new("zone", detail))
        })
    };
    let time = |name| {
        field(name)
            .map(|text| parse_time(name, &text, &zone()?))
            .transpose()
    };
    let now = Timestamp::UNIX_EPOCH
        .checked_add(now)
        .unwrap_or(Timestamp::MAX);
    let (from, to) = match (time("from")?, time("to")?) {
        (Some(from), Some(to)) if to < from => {
            return Err(UrlParameterError::new("to", "must not be before from"));
        }
        (None, None) if field("since").as_deref() == Some(LAST_NIGHT) => {
            last_night(now, &zone()?).unzip()
        }
        (None, None) => return Ok(()),
        range => range,
    };
    let age = |time| now.duration_since(time).try_into().unwrap_or_default();
    (filter.since, filter.until) = (from.map(age), to.map(age));
    Ok(())
}

/// Returns the night that ends today, which in the early morning is not over yet.
fn last_night(now: Timestamp, zone: &TimeZone) -> Option<(Timestamp, Timestamp)> {
    let today = zone.to_datetime(now).date();
    let start = zone.to_timestamp(today.yesterday().ok()?.at(NIGHT.0, 0, 0, 0));
    start
        .ok()
        .zip(zone.to_timestamp(today.at(NIGHT.1, 0, 0, 0)).ok())
}

fn parse_time(
    parameter: &str,
    text: &str,
    zone: &TimeZone,
) -> Result<Timestamp, UrlParameterError> {
    let time = text
        .parse()
        .or_else(|_| zone.to_timestamp(text.parse::<DateTime>()?));
    time.map_err(|_| UrlParameterError::new(parameter, "write a time such as 2026-11-20T21:00"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the ages of both ends in hours, at noon UTC on a day when Europe's clocks went back.
    fn ages(query: &str) -> Result<[Option<u64>; 2], String> {
        let now = Duration::from_secs(1792929600);
        let mut filter = HistoryFilter::default();
        apply_range(&mut filter, query, now).map_err(|error| error.detail)?;
        Ok([filter.since, filter.until].map(|age| Some(age?.as_secs() / 3_600)))
    }

    #[test]
    fn times_are_local_unless_they_have_an_offset() {
        assert_eq!(ages("since=night"), Ok([Some(18), Some(4)]));
        assert_eq!(
            ages("since=night&zone=Europe/Berlin"),
            Ok([Some(20), Some(5)])
        );
        assert_eq!(
            ages("from=2026-10-25T09:00&zone=Asia/Tokyo"),
            Ok([Some(12), None])
        );
        assert_eq!(
            ages("to=2026-10-25T09:00Z&zone=Asia/Tokyo"),
            Ok([None, Some(3)])
        );
        assert_eq!(ages("from=&to=&zone=Etc/Unknown"), Ok([None, None]));
    }

    #[test]
    fn errors_name_the_parameter() {
        for (query, start) in [
            ("from=noon", "from:"),
            ("from=2026-10-25&to=2026-10-24", "to:"),
            ("since=night&zone=Mars", "zone:"),
        ] {
            assert!(ages(query).unwrap_err().starts_with(start), "{query}");
        }
    }
}
