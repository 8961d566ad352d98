//! The field of a record that has its TTL and its state.
//!
//! Real TTLs use only 31 bits (RFC 2181 §8). A row that is not active has the highest bit set, and its state
//! in the five bits below that.

use portolan_table::{HoldReason, RecordRow, RowStanding, RowState};

/// The bit that marks a row that is not active.
const INACTIVE: u32 = 1 << 31;

/// The bit of such a row that says that it fails its health check.
const DOWN: u32 = 1 << 30;

/// The bit of such a row that says that it was active until it was held.
const WAS_ACTIVE: u32 = 1 << 29;

/// The position of the three bits of such a row that have the number of its [`HoldReason`], or zero.
const REASON_SHIFT: u32 = 26;

/// The bits that such a row has left for the time.
const SECONDS: u32 = (1 << REASON_SHIFT) - 1;

pub(super) fn encode(row: &RecordRow) -> u32 {
    if row.is_active() {
        return row.ttl.min(!INACTIVE);
    }
    let standing = match row.state.standing {
        RowStanding::Active => WAS_ACTIVE,
        RowStanding::Standby => 0,
        RowStanding::Down => DOWN,
    };
    let reason = row.state.hold.map_or(0, |reason| reason as u32);
    INACTIVE | standing | reason << REASON_SHIFT | row.ttl.min(SECONDS)
}

/// Returns the TTL in seconds, and the state.
pub(super) fn decode(field: u32) -> (u32, RowState) {
    if field & INACTIVE == 0 {
        return (field, RowState::default());
    }
    let mut hold = HoldReason::from_number((field >> REASON_SHIFT & 0b111) as u8);
    let standing = if field & DOWN != 0 {
        RowStanding::Down
    } else if field & WAS_ACTIVE != 0 {
        // A later release may have more reasons.
        hold = hold.or(Some(HoldReason::Stopped));
        RowStanding::Active
    } else {
        RowStanding::Standby
    };
    (field & SECONDS, RowState { standing, hold })
}
