//! Short formatting of time spans.

use std::time::Duration;

/// Formats a time span in one unit, such as `3 s`, `5 min`, `2 h` or `4 d`. Unlike a timestamp, it
/// needs no time zone.
pub fn age(span: Duration) -> String {
    let seconds = span.as_secs();
    match seconds {
        0..=99 => format!("{seconds} s"),
        100..=5_999 => format!("{} min", (seconds + 30) / 60),
        6_000..=172_799 => format!("{} h", (seconds + 1_800) / 3_600),
        _ => format!("{} d", (seconds + 43_200) / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_is_formatted_in_a_suitable_unit() {
        for (seconds, expected) in [
            (0, "0 s"),
            (99, "99 s"),
            (100, "2 min"),
            (300, "5 min"),
            (7_200, "2 h"),
            (345_600, "4 d"),
        ] {
            assert_eq!(age(Duration::from_secs(seconds)), expected);
        }
    }
}
