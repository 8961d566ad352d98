//! The range of time that a search covers.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use portolan_admin::error::UrlParameterError;
use portolan_household::time_zone;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Deserialize, JsonSchema)]
pub(super) struct RangeParameters {
    /// The greatest age, such as `10m`, or `night` for 18:00 yesterday to 08:00 today.
    since: Option<String>,
    /// The earliest time, such as `2026-11-20T21:00`; it replaces `since`.
    from: Option<String>,
    /// The latest time; it replaces `since`.
    to: Option<String>,
    /// The time zone of `night` and of times without an offset; UTC without it.
    zone: Option<String>,
}

/// The value of `since` that selects the most recent night.
pub(super) const LAST_NIGHT: &str = "night";

/// The hours at which a night starts and ends.
const NIGHT: (i8, i8) = (18, 8);

impl RangeParameters {
    /// Returns the ages of the start and the end of the range. `now` is the time since the Unix
    /// epoch.
    pub(super) fn ages(&self, now: Duration) -> Result<[Option<Duration>; 2], UrlParameterError> {
        let zone = || {
            self.zone.as_deref().map_or(Ok(TimeZone::UTC), |name| {
                time_zone(name).map_err(|detail| UrlParameterError::new("zone", detail))
            })
        };
        let time = |name, text: Option<&str>| {
            text.map(|text| parse_time(name, text, &zone()?))
                .transpose()
        };
        let now = Timestamp::UNIX_EPOCH
            .checked_add(now)
            .unwrap_or(Timestamp::MAX);
        let since = self.since.as_deref();
        let max_age = since
            .filter(|text| *text != LAST_NIGHT)
            .map(parse_age)
            .transpose()?;
        let (from, to) = match (
            time("from", self.from.as_deref())?,
            time("to", self.to.as_deref())?,
        ) {
            (Some(from), Some(to)) if to < from => {
                return Err(UrlParameterError::predicate(
                    "to",
                    "must not be before from",
                ));
            }
            (None, None) if since == Some(LAST_NIGHT) => last_night(now, &zone()?).unzip(),
            (None, None) => return Ok([max_age, None]),
            range => range,
        };
        let age = |time| now.duration_since(time).try_into().unwrap_or_default();
        Ok([from.map(age), to.map(age)])
    }
}

/// Returns the night that ends today, which in the early morning is not over yet.
fn last_night(now: Timestamp, zone: &TimeZone) -> Option<(Timestamp, Timestamp)> {
    let today = zone.to_datetime(now).date();
    let start = zone.to_timestamp(today.yesterday().ok()?.at(NIGHT.0, 0, 0, 0));
    start
        .ok()
        .zip(zone.to_timestamp(today.at(NIGHT.1, 0, 0, 0)).ok())
}

fn parse_age(text: &str) -> Result<Duration, UrlParameterError> {
    humantime::parse_duration(text).map_err(|_| {
        UrlParameterError::new(
            "since",
            format!("{text:?} is not a duration, such as 10m or 2h"),
        )
    })
}

fn parse_time(
    parameter: &str,
    text: &str,
    zone: &TimeZone,
) -> Result<Timestamp, UrlParameterError> {
    text.parse()
        .or_else(|_| zone.to_timestamp(text.parse::<DateTime>()?))
        .map_err(|_| UrlParameterError::new(parameter, "write a time such as 2026-11-20T21:00"))
}

#[cfg(test)]
mod tests {
    use portolan_admin::fields;

    use super::*;

    /// Returns the ages of both ends in hours, at noon UTC on a day when Europe's clocks went back.
    fn ages(query: &str) -> Result<[Option<u64>; 2], String> {
        let now = Duration::from_secs(1792929600);
        let ages = fields::read(query)
            .and_then(|range: RangeParameters| range.ages(now))
            .map_err(|error| error.detail)?;
        Ok(ages.map(|age| Some(age?.as_secs() / 3_600)))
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
