//! Parser for sizes in bytes: `65536`, `512KiB`, `16MiB`, `1GB`.

/// An error from parsing a size such as `16MiB`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ByteSizeError {
    /// The text does not start with an integer, or the size exceeds 2^64-1 bytes.
    #[error("'{0}' is not a size: write a number of bytes, or a number and KiB, MiB or GiB")]
    Invalid(String),
    /// The text after the number is not a known unit.
    #[error("'{unit}' is not a unit of size{suggestion}")]
    UnknownUnit {
        /// The unit as it is written.
        unit: String,
        /// A hint appended to the message.
        suggestion: String,
    },
}

/// The units and their sizes in bytes. Single letters are not accepted, because they could mean a
/// power of 1,000 or of 1,024.
const UNITS: [(&str, u64); 8] = [
    ("", 1),
    ("B", 1),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
];

/// Parses a size in bytes. Units are case-insensitive.
///
/// # Errors
///
/// Fails if the number or unit is invalid, or the size overflows.
pub fn parse(text: &str) -> Result<u64, ByteSizeError> {
    let invalid = || ByteSizeError::Invalid(text.to_owned());
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let (number, _) = text.split_at(text.len() - unit.len());
    let number: u64 = number.parse().map_err(|_| invalid())?;
    let octets = UNITS
        .iter()
        .find(|(name, _)| unit.eq_ignore_ascii_case(name))
        .map(|(_, octets)| *octets)
        .ok_or_else(|| unknown_unit_error(number, unit))?;
    number.checked_mul(octets).ok_or_else(invalid)
}

/// Builds the error for an unknown unit, suggesting the full unit for a single letter.
fn unknown_unit_error(number: u64, unit: &str) -> ByteSizeError {
    let suggestion = match unit {
        "K" | "k" | "M" | "m" | "G" | "g" => {
            format!(" (write {number}{}iB)", unit.to_ascii_uppercase())
        }
        _ => " (valid: KiB, MiB, GiB, kB, MB, GB)".to_owned(),
    };
    ByteSizeError::UnknownUnit {
        unit: unit.to_owned(),
        suggestion,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units_of_1024_and_of_1000() {
        for (text, octets) in [
            ("0", 0),
            ("65536", 65_536),
            ("7B", 7),
            ("512KiB", 524_288),
            ("16MiB", 16_777_216),
            ("16mib", 16_777_216),
            ("2GiB", 2_147_483_648),
            ("2kB", 2_000),
            ("2KB", 2_000),
            ("2MB", 2_000_000),
            ("1GB", 1_000_000_000),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(octets), "{text}");
        }
    }

    #[test]
    fn invalid_sizes_are_reported_with_a_hint() {
        for (text, message) in [
            ("", "'' is not a size"),
            ("MiB", "'MiB' is not a size"),
            ("-1", "'-1' is not a size"),
            ("1.5MiB", "'.5MiB' is not a unit of size (valid: KiB"),
            ("18446744073709551616", "is not a size"),
            ("18014398509481984KiB", "is not a size"),
            ("16M", "'M' is not a unit of size (write 16MiB)"),
            ("64k", "'k' is not a unit of size (write 64KiB)"),
            ("16 MiB", "' MiB' is not a unit of size"),
            ("1\u{fc}", "'\u{fc}' is not a unit of size"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(message), "{text}: {error}");
        }
    }
}
