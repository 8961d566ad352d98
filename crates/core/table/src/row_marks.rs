//! The octet in which the table stores the facts that decide the rank of a row.

use crate::{HoldReason, RowStanding, RowState};

/// The state of a row, and whether its source is a web site with TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowMarks {
    pub(crate) state: RowState,
    /// Whether the site has TLS, or `None` if that is unknown or the source is no site.
    pub(crate) is_https: Option<bool>,
}

/// The positions of the fields in the octet. The standing has the lowest two bits.
const HTTPS_SHIFT: u8 = 2;
const HOLD_SHIFT: u8 = 4;

impl RowMarks {
    pub(crate) fn octet(self) -> u8 {
        let https = https_bits(self.is_https);
        let hold = self.state.hold.map_or(0, |reason| reason as u8);
        self.state.standing as u8 | https << HTTPS_SHIFT | hold << HOLD_SHIFT
    }

    pub(crate) fn read(octet: u8) -> Self {
        let standing = match octet & 0b11 {
            0 => RowStanding::Active,
            1 => RowStanding::Standby,
            _ => RowStanding::Down,
        };
        let is_https = read_https_bits(octet >> HTTPS_SHIFT);
        let hold = HoldReason::from_number(octet >> HOLD_SHIFT);
        Self {
            state: RowState { standing, hold },
            is_https,
        }
    }
}

/// Encodes whether a site has TLS in two bits.
pub(crate) fn https_bits(is_https: Option<bool>) -> u8 {
    is_https.map_or(0, |is_https| 1 + u8::from(is_https))
}

/// Decodes the lowest two bits of `bits`.
#[inline]
pub(crate) fn read_https_bits(bits: u8) -> Option<bool> {
    match bits & 0b11 {
        0 => None,
        1 => Some(false),
        _ => Some(true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_marks_survive_a_round_trip() {
        for standing in [RowStanding::Active, RowStanding::Standby, RowStanding::Down] {
            for hold in (0..=5).map(HoldReason::from_number) {
                for is_https in [None, Some(false), Some(true)] {
                    let state = RowState { standing, hold };
                    let marks = RowMarks { state, is_https };
                    assert_eq!(RowMarks::read(marks.octet()), marks);
                }
            }
        }
    }
}
