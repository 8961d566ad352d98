//! Weekly times, such as `sun-thu 21:00-07:00`.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// A time of day on some days of the week. If it passes midnight, the days are those of its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Schedule {
    /// Whether each day is included, starting with Monday.
    days: [bool; 7],
    /// The minutes since midnight.
    start: u16,
    end: u16,
}

const DAYS: [&str; 7] = [
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
    "sunday",
];

const MINUTES_PER_DAY: u16 = 24 * 60;

const MINUTES_PER_WEEK: usize = 7 * MINUTES_PER_DAY as usize;

/// The number of days for which periods are computed, from yesterday on. They include the next
/// start of a weekly schedule until they are computed again.
const PLANNED_DAYS: usize = 11;

/// The maximum number of schedules of a group or a rule, all of which must fit into one setting.
const MAX_SCHEDULES: usize = 14;

impl Schedule {
    /// Joins several schedules as they are stored and shown.
    pub fn join(schedules: &[Self]) -> String {
        schedules
            .iter()
            .map(Self::to_string)
            .collect::<Vec<_>>()
            .join("; ")
    }

    /// Returns a schedule that adds no minute to the others.
    pub fn find_covered(schedules: &[Self]) -> Option<Self> {
        let mut counts = vec![0_usize; MINUTES_PER_WEEK];
        for minute in schedules.iter().flat_map(|schedule| schedule.minutes()) {
            counts[minute] += 1;
        }
        schedules
            .iter()
            .copied()
            .find(|schedule| schedule.minutes().all(|minute| counts[minute] > 1))
    }

    /// Returns whether it starts on each day, from Monday on.
    pub fn days(self) -> [bool; 7] {
        self.days
    }

    /// Returns its start and its end as a browser's fields take them, with `00:00` for midnight.
    pub fn hours(self) -> [String; 2] {
        [self.start, self.end]
            .map(|minutes| format!("{:02}:{:02}", minutes / 60 % 24, minutes % 60))
    }

    /// Iterates over its minutes, counted from the start of Monday.
    fn minutes(self) -> impl Iterator<Item = usize> {
        (0..7)
            .zip(self.days)
            .filter_map(|(day, is_included)| is_included.then_some(day * MINUTES_PER_DAY))
            .flat_map(move |midnight| midnight + self.start..midnight + self.end_after_start())
            .map(|minute| usize::from(minute) % MINUTES_PER_WEEK)
    }

    /// Returns the end in minutes since the midnight before the start.
    fn end_after_start(self) -> u16 {
        self.end + u16::from(self.end < self.start) * MINUTES_PER_DAY
    }

    /// Returns the periods around the Unix time `now`, in seconds since 1970. A time that daylight
    /// saving skips moves forward by the gap, and one that it repeats means its first occurrence.
    pub(crate) fn periods(self, zone: &TimeZone, now: Duration) -> Vec<Range<i64>> {
        let now = Timestamp::from_second(now.as_secs().cast_signed()).unwrap_or_default();
        let today = zone.to_datetime(now).date();
        let at = |date: Date, minutes: u16| {
            let time = date
                .at(0, 0, 0, 0)
                .checked_add(SignedDuration::from_mins(minutes.into()));
            Some(zone.to_timestamp(time.ok()?).ok()?.as_second())
        };
        let end = self.end_after_start();
        let is_included = |date: &Date| {
            self.days[usize::from(date.weekday().to_monday_zero_offset().unsigned_abs())]
        };
        std::iter::successors(today.yesterday().ok(), |date| date.tomorrow().ok())
            .take(PLANNED_DAYS)
            .filter(is_included)
            .filter_map(|date| Some(at(date, self.start)?..at(date, end)?))
            .collect()
    }
}

impl FromStr for Schedule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shown: String = text.chars().take(60).collect();
        let invalid = |cause: &str| {
            format!(
                "{shown:?} {cause}: write [DAYS ]HH:MM-HH:MM, such as 'sun-thu 21:00-07:00' or 'weekdays 9pm-7am'"
            )
        };
        // Phones replace hyphens with dashes.
        let text = text.to_lowercase().replace(['–', '—'], "-");
        let first_digit = text.find(|it: char| it.is_ascii_digit());
        let (days, times) = text.split_at(first_digit.unwrap_or(text.len()));
        let days =
            read_days(days.trim()).ok_or_else(|| invalid("has a day that is not mon to sun"))?;
        let (from, to) = times.split_once('-').unwrap_or_default();
        let schedule = match read_time(from).zip(read_time(to)) {
            Some((start, end)) if start == end => {
                return Err(invalid(
                    "starts when it ends, and a whole day is 00:00-24:00",
                ));
            }
            Some((start @ ..MINUTES_PER_DAY, end)) => Self { days, start, end },
            _ => return Err(invalid("has no valid times")),
        };
        // Next to a time with am or pm, 9:00 may mean 9pm. That reading is plausible only if it shortens
        // the period, so only periods over 12 hours are ambiguous.
        let is_long = schedule.end_after_start() - schedule.start > MINUTES_PER_DAY / 2;
        let has_half = |time: &str| time.trim_end().ends_with('m');
        let lacks_half = |time: &str| {
            read_time(&format!("{time}pm")).is_some() && !time.trim_start().starts_with('0')
        };
        let is_mixed = match (has_half(from), has_half(to)) {
            (true, false) => lacks_half(to),
            (false, true) => lacks_half(from),
            _ => false,
        };
        if is_long && is_mixed {
            return Err(invalid(
                "has two readings, because one of its times lacks am or pm",
            ));
        }
        Ok(schedule)
    }
}

/// Writes a form that parses to the same schedule, with neighboring days as ranges.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_included = |day: usize| self.days[day % 7];
        let days = (0..7)
            .filter(|&day| is_included(day) && !is_included(day + 6))
            .map(|first| {
                let last = (first..).find(|day| !is_included(day + 1)).unwrap_or(first);
                if last == first {
                    format!("{:.3}", DAYS[first])
                } else {
                    format!("{:.3}-{:.3}", DAYS[first], DAYS[last % 7])
                }
            })
            .collect::<Vec<_>>()
            .join(",");
        let Self { start, end, .. } = self;
        let space = if days.is_empty() { "" } else { " " };
        write!(
            f,
            "{days}{space}{:02}:{:02}-{:02}:{:02}",
            start / 60,
            start % 60,
            end / 60,
            end % 60
        )
    }
}

/// Checks the number of schedules. The other arguments are the words around the limit in the error.
pub(crate) fn check_count(
    schedules: &[Schedule],
    subject: &str,
    plural: &str,
) -> Result<(), String> {
    if schedules.len() > MAX_SCHEDULES {
        Err(format!("{subject} {MAX_SCHEDULES} {plural}: join some"))
    } else {
        Ok(())
    }
}

/// Parses days and ranges of days that are separated by commas. No text means every day.
fn read_days(text: &str) -> Option<[bool; 7]> {
    if text.is_empty() {
        return Some([true; 7]);
    }

    let day = |word: &str| {
        let word = Some(word.trim()).filter(|word| word.len() >= 3)?;
        DAYS.iter().position(|day| day.starts_with(word))
    };
    let mut days = [false; 7];
    for range in text.split(',') {
        let (first, last) = match range.trim() {
            "daily" | "every day" | "everyday" => ("mon", "sun"),
            "weekdays" => ("mon", "fri"),
            "weekend" | "weekends" => ("sat", "sun"),
            range => range.split_once('-').unwrap_or((range, range)),
        };
        let first = day(first)?;
        let last = day(last)?;
        for offset in 0..=(last + 7 - first) % 7 {
            days[(first + offset) % 7] = true;
        }
    }
    Some(days)
}

/// Parses `HH:MM` up to `24:00`, or a time such as `9pm` or `9:30 pm`, as minutes since midnight.
fn read_time(text: &str) -> Option<u16> {
    let text = text.trim();
    let half = [("am", 0), ("pm", 12)]
        .into_iter()
        .find_map(|(suffix, start)| Some((text.strip_suffix(suffix)?.trim_end(), start)));
    let (hours, minutes) = match half {
        Some((time, _)) => time.split_once(':').unwrap_or((time, "00")),
        None => text.split_once(':')?,
    };
    if minutes.len() != 2 {
        return None;
    }
    let minutes: u8 = minutes.parse().ok()?;
    let hours: u8 = match (hours.parse().ok()?, half) {
        (hours, None) => hours,
        (hours @ 1..=12, Some((_, start))) => hours % 12 + start,
        _ => return None,
    };
    let time = u16::from(hours) * 60 + u16::from(minutes);
    (minutes < 60 && time <= MINUTES_PER_DAY).then_some(time)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time_zone;

    #[test]
    fn a_schedule_is_read_as_people_type_it_and_written_in_one_form() {
        for (text, expected) in [
            ("sun-thu 21:00-07:00", "sun-thu 21:00-07:00"),
            (" Saturday, Sunday  9:30 – 12:00 ", "sat-sun 09:30-12:00"),
            ("mon,wed,fri-sat 00:00-24:00", "mon,wed,fri-sat 00:00-24:00"),
            ("mon-sun 22:00-00:00", "22:00-00:00"),
            ("weekdays 9pm-7am", "mon-fri 21:00-07:00"),
            ("Daily 12:30 AM - 12 PM", "00:30-12:00"),
            ("fri,weekends 10pm-08:00", "fri-sun 22:00-08:00"),
            ("9pm-7:00", "21:00-07:00"),
            ("8:00-3pm", "08:00-15:00"),
            ("8:00-8pm", "08:00-20:00"),
            ("07:00-9pm", "07:00-21:00"),
            ("18:00-7am", "18:00-07:00"),
        ] {
            let schedule: Schedule = text.parse().unwrap();
            assert_eq!(schedule.to_string(), expected);
            assert_eq!(expected.parse(), Ok(schedule));
        }
    }

    #[test]
    fn a_mistake_is_named_with_an_example() {
        for (text, cause) in [
            ("son-thu 21:00-07:00", "a day"),
            ("s 21:00-07:00", "a day"),
            ("13pm-7am", "no valid times"),
            ("9-7", "no valid times"),
            ("21:00", "no valid times"),
            ("21:60-07:00", "no valid times"),
            ("24:00-07:00", "no valid times"),
            ("", "no valid times"),
            ("07:00-07:00", "00:00-24:00"),
            ("9:00-11:30pm", "am or pm"),
            ("9pm-11:30", "am or pm"),
            ("9pm-12:00", "am or pm"),
            ("9am-5:00", "am or pm"),
        ] {
            let error = text.parse::<Schedule>().unwrap_err();
            assert!(
                error.contains(cause) && error.contains("such as"),
                "{error}"
            );
        }
        for name in ["America/New York", "new_yrok"] {
            assert!(time_zone(name).unwrap_err().ends_with("America/New_York"));
        }
    }

    #[test]
    fn the_times_of_day_hold_across_a_change_of_daylight_saving_time() {
        let zone = time_zone("europe/berlin").unwrap();
        let seconds = |text: &str| text.parse::<Timestamp>().unwrap().as_second();
        for (schedule, start, end) in [
            // The clocks go forward on 28 March 2027, and back on 31 October.
            ("sat 21:00-07:00", "2027-03-27T20:00Z", "2027-03-28T05:00Z"),
            ("sat 21:00-07:00", "2027-10-30T19:00Z", "2027-10-31T06:00Z"),
            ("sun 02:30-04:00", "2027-03-28T01:30Z", "2027-03-28T02:00Z"),
            ("sun 02:30-04:00", "2027-10-31T00:30Z", "2027-10-31T03:00Z"),
        ] {
            let now = Duration::from_secs(seconds(start).cast_unsigned() + 60);
            let periods = schedule.parse::<Schedule>().unwrap().periods(&zone, now);
            assert_eq!(periods[0], seconds(start)..seconds(end), "{start}");
            assert_eq!(periods.len(), 2);
        }
    }

    #[test]
    fn a_later_bedtime_for_the_weekend_is_covered_by_the_daily_one() {
        let weekend = "weekends 23:00-07:00".parse().unwrap();
        for (usual, expected) in [
            ("21:00-07:00", Some(weekend)),
            ("mon-sat 21:00-07:00", None),
        ] {
            assert_eq!(
                Schedule::find_covered(&[usual.parse().unwrap(), weekend]),
                expected
            );
        }
    }
}
