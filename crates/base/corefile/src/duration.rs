//! Parser for durations in Go syntax: `5s`, `1.5h`, `2h45m`, `100ms`.
//!
//! humantime does not read the format that the manual promises: it refuses `.5s`, and takes `1M`
//! for a month.

use std::time::Duration;

/// A duration that may be negative, as in Go.
///
/// No setting accepts a negative duration. The sign is kept so that the error message can point it
/// out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignedDuration {
    negative: bool,
    /// The absolute value, at most 2^63-1 ns.
    magnitude: Duration,
}

/// An error from parsing a duration. The messages follow Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// The text is not a sequence of numbers with units, or it overflows.
    #[error("time: invalid duration {0:?} (as in \"30s\" or \"1h30m\")")]
    Invalid(String),
    /// A number without a unit.
    #[error("time: missing unit in duration {0:?} (as in \"{0}s\")")]
    MissingUnit(String),
    /// A unit other than ns, us, µs, ms, s, m, h or d.
    #[error("time: unknown unit {unit:?} in duration {text:?} (units: d, h, m, s, ms, us, ns)")]
    UnknownUnit {
        /// The unit as it is written.
        unit: String,
        /// The whole duration as it is written.
        text: String,
    },
}

impl SignedDuration {
    /// Parses a Go duration.
    ///
    /// # Errors
    ///
    /// Fails if the text is not a valid duration or exceeds 2^63-1 nanoseconds.
    pub fn parse(text: &str) -> Result<Self, DurationError> {
        let invalid = || DurationError::Invalid(text.to_owned());
        let (negative, mut rest) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text.trim_prefix('+')),
        };
        if rest == "0" {
            return Ok(Self {
                negative: false,
                magnitude: Duration::ZERO,
            });
        }
        if rest.is_empty() {
            return Err(invalid());
        }
        let mut nanoseconds: u64 = 0;
        while !rest.is_empty() {
            let (part, after) = read_part(rest, text)?;
            nanoseconds = nanoseconds
                .checked_add(part)
                .filter(|sum| *sum <= MAX_NANOSECONDS)
                .ok_or_else(invalid)?;
            rest = after;
        }
        Ok(Self {
            negative: negative && nanoseconds > 0,
            magnitude: Duration::from_nanos(nanoseconds),
        })
    }

    /// Returns the duration, or `None` if it is negative.
    pub fn non_negative(self) -> Option<Duration> {
        (!self.negative).then_some(self.magnitude)
    }
}

/// Parses one number with its unit. Returns its value in nanoseconds and the remaining text.
fn read_part<'t>(rest: &'t str, text: &str) -> Result<(u64, &'t str), DurationError> {
    let invalid = || DurationError::Invalid(text.to_owned());
    let (whole, after) = split_leading_digits(rest);
    let (fraction, after) = match after.strip_prefix('.') {
        Some(after) => split_leading_digits(after),
        None => ("", after),
    };
    if whole.is_empty() && fraction.is_empty() {
        return Err(invalid());
    }
    let unit_end = after
        .find(|c: char| c == '.' || c.is_ascii_digit())
        .unwrap_or(after.len());
    let (unit, after) = after.split_at_checked(unit_end).ok_or_else(invalid)?;
    if unit.is_empty() {
        return Err(DurationError::MissingUnit(text.to_owned()));
    }
    let scale = unit_nanoseconds(unit).ok_or_else(|| DurationError::UnknownUnit {
        unit: unit.to_owned(),
        text: text.to_owned(),
    })?;
    let whole: u64 = if whole.is_empty() {
        0
    } else {
        whole.parse().map_err(|_| invalid())?
    };
    let nanoseconds = whole
        .checked_mul(scale)
        .and_then(|whole| whole.checked_add(scaled_fraction(fraction, scale)))
        .ok_or_else(invalid)?;
    Ok((nanoseconds, after))
}

fn split_leading_digits(text: &str) -> (&str, &str) {
    let end = text
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(text.len());
    text.split_at_checked(end).unwrap_or((text, ""))
}

/// Converts the fractional digits of a unit of `scale` nanoseconds to nanoseconds, rounding down.
fn scaled_fraction(digits: &str, scale: u64) -> u64 {
    let mut numerator: u128 = 0;
    let mut denominator: u128 = 1;
    // Digits beyond these are less than a nanosecond, whatever the unit.
    for digit in digits.bytes().take(FRACTION_DIGITS) {
        numerator = numerator * 10 + u128::from(digit - b'0');
        denominator *= 10;
    }
    u64::try_from(u128::from(scale) * numerator / denominator).unwrap_or(scale)
}

fn unit_nanoseconds(unit: &str) -> Option<u64> {
    Some(match unit {
        "ns" => 1,
        // Go accepts both code points for the micro sign.
        "us" | "\u{b5}s" | "\u{3bc}s" => 1_000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60 * 1_000_000_000,
        "h" => 3_600 * 1_000_000_000,
        // Go lacks this unit, but the commands accept it.
        "d" => 86_400 * 1_000_000_000,
        _ => return None,
    })
}

/// The number of fractional digits that can affect the result: an hour is 3.6e12 nanoseconds.
const FRACTION_DIGITS: usize = 18;

/// The longest duration that Go supports: 2^63-1 ns.
const MAX_NANOSECONDS: u64 = i64::MAX.unsigned_abs();

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_the_same_durations_as_go() {
        for (text, nanoseconds) in [
            ("0", 0),
            ("0s", 0),
            ("5s", 5_000_000_000),
            ("+5s", 5_000_000_000),
            ("0.5s", 500_000_000),
            (".5s", 500_000_000),
            ("5.s", 5_000_000_000),
            ("1.5h", 5_400_000_000_000),
            ("2h45m", 9_900_000_000_000),
            ("100ms", 100_000_000),
            ("7us", 7_000),
            ("7\u{b5}s", 7_000),
            ("7\u{3bc}s", 7_000),
            ("3ns", 3),
            ("1h1m1s1ms1us1ns", 3_661_001_001_001),
            ("0.100000000000000000000h", 360_000_000_000),
            ("9223372036854775807ns", MAX_NANOSECONDS),
        ] {
            let parsed = SignedDuration::parse(text).expect(text);
            assert_eq!(
                parsed.non_negative(),
                Some(Duration::from_nanos(nanoseconds)),
                "{text}"
            );
        }
    }

    #[test]
    fn keeps_the_sign() {
        let parsed = SignedDuration::parse("-1s").expect("a duration");
        assert_eq!(parsed.non_negative(), None);
        for zero in ["-0", "-0s"] {
            let parsed = SignedDuration::parse(zero).expect("zero");
            assert_eq!(parsed.non_negative(), Some(Duration::ZERO));
        }
    }

    #[test]
    fn rejects_the_same_durations_as_go() {
        for (text, message) in [
            (
                "",
                "time: invalid duration \"\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                "-",
                "time: invalid duration \"-\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                "a",
                "time: invalid duration \"a\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                ".",
                "time: invalid duration \".\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                ".s",
                "time: invalid duration \".s\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                "30",
                "time: missing unit in duration \"30\" (as in \"30s\")",
            ),
            (
                "1m30",
                "time: missing unit in duration \"1m30\" (as in \"1m30s\")",
            ),
            (
                "1w",
                "time: unknown unit \"w\" in duration \"1w\" (units: d, h, m, s, ms, us, ns)",
            ),
            (
                "1 s",
                "time: unknown unit \" s\" in duration \"1 s\" (units: d, h, m, s, ms, us, ns)",
            ),
            (
                "5S",
                "time: unknown unit \"S\" in duration \"5S\" (units: d, h, m, s, ms, us, ns)",
            ),
            (
                "9223372036854775808ns",
                "time: invalid duration \"9223372036854775808ns\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                "99999999999999999999s",
                "time: invalid duration \"99999999999999999999s\" (as in \"30s\" or \"1h30m\")",
            ),
            (
                "9999999999h",
                "time: invalid duration \"9999999999h\" (as in \"30s\" or \"1h30m\")",
            ),
        ] {
            let error = SignedDuration::parse(text).expect_err(text);
            assert_eq!(error.to_string(), message);
        }
    }
}
