//! Parses durations, numbers and timestamps in master files.

/// Parses a duration in seconds: a plain number, or numbers with the units `w d h m s`.
pub(crate) fn seconds(text: &str) -> Option<u32> {
    if let Some(number) = number(text) {
        return Some(number);
    }
    let mut total = 0_u32;
    let mut rest = text;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit())?;
        let (count, tail) = rest.split_at_checked(digits)?;
        let (unit, tail) = tail.split_at_checked(1)?;
        let unit = match unit.to_ascii_lowercase().as_str() {
            "s" => 1,
            "m" => 60,
            "h" => 3_600,
            "d" => 86_400,
            "w" => 604_800,
            _ => return None,
        };
        total = total.checked_add(number::<u32>(count)?.checked_mul(unit)?)?;
        rest = tail;
    }
    (!text.is_empty()).then_some(total)
}

/// Parses a number that consists only of digits, without a sign.
pub(crate) fn number<T: std::str::FromStr>(text: &str) -> Option<T> {
    let is_number = !text.is_empty() && text.bytes().all(|octet| octet.is_ascii_digit());
    if !is_number {
        return None;
    }
    text.parse().ok()
}

/// Parses a signature timestamp: `YYYYMMDDHHmmSS`, or seconds since 1970 (RFC 4034 §3.2). The
/// result wraps around in 2106, like a serial number.
#[expect(
    clippy::cast_possible_truncation,
    reason = "RFC 4034 §3.1.5: serial number arithmetic"
)]
pub(crate) fn date(text: &str) -> Option<u32> {
    if text.len() != 14 {
        return number(text);
    }
    let field = |start: usize, end: usize| number::<u64>(text.get(start..end)?);
    let year = field(0, 4)?;
    let month = field(4, 6)?;
    let day = field(6, 8)?;
    let hour = field(8, 10)?;
    let minute = field(10, 12)?;
    let second = field(12, 14)?;
    let is_leap = |year: u64| {
        year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400))
    };
    let length = |month: u64| match month {
        2 => 28 + u64::from(is_leap(year)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    let is_date = (1970..=9999).contains(&year)
        && (1..=12).contains(&month)
        && (1..=length(month)).contains(&day)
        && hour < 24
        && minute < 60
        && second <= 60;
    let years: u64 = (1970..year)
        .map(|year| 365 + u64::from(is_leap(year)))
        .sum();
    let days = years + (1..month).map(length).sum::<u64>() + day.checked_sub(1)?;
    is_date.then_some((((days * 24 + hour) * 60 + minute) * 60 + second) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units() {
        for (text, expected) in [
            ("0", Some(0)),
            ("3600", Some(3600)),
            ("4294967295", Some(u32::MAX)),
            ("1h", Some(3600)),
            ("1W2d3H4m5s", Some(604_800 + 172_800 + 10_800 + 240 + 5)),
            ("1h30", None),
            ("h", None),
            ("1x", None),
            ("+1", None),
            ("", None),
            ("9999999w", None),
            ("1ü", None),
        ] {
            assert_eq!(seconds(text), expected, "{text}");
        }
    }

    #[test]
    fn dates_are_seconds() {
        for (text, expected) in [
            ("19700101000000", Some(0)),
            ("20040509183619", Some(1_084_127_779)),
            ("20240229000000", Some(1_709_164_800)),
            ("20230229000000", None),
            ("1084127779", Some(1_084_127_779)),
            ("20241301000000", None),
        ] {
            assert_eq!(date(text), expected, "{text}");
        }
    }
}
