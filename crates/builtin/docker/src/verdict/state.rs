//! The states of a container's rows, and the transitions between them.
//!
//! ```text
//!            runs, is healthy enough       stops, fails its check,
//!            and has an address            or is removed
//!  absent ---------------------> served ---------------------------> held
//!   |  ^                          ^  ^                               | | |
//!   |  |                          |  +--------- runs again ----------+ | |
//!   |  +--------------------------|--------- the hold is over ---------+ |
//!   |                             | runs again                           |
//!   +------ may return -------> standby <-- the hold is over, and -------+
//!                                           it may return
//! ```
//!
//! The diagram leaves out these transitions. [`RowState::next`] lists them all.
//!
//! - Rows on standby are held again when their container may no longer return. They stay on standby
//!   during that hold, and so do held rows whose address may go to another container.
//! - If it may return, rows that already yield or may lose their address go to standby without a hold.
//! - A container that has restarted keeps its state until its address is confirmed.
//! - A container that asks for no name is absent, whatever it was before.

use super::hold::Hold;

/// The state of a container's rows in the table.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum RowState {
    /// The container has no rows.
    #[default]
    Absent,
    /// The container earns its rows.
    Served,
    /// The container keeps its last rows until the hold is over.
    Held(Hold),
    /// The container keeps its last rows until the hold is over, but they yield to those of any
    /// other container.
    HeldOnStandby(Hold),
    /// The container does not run, and its rows yield to those of any other container.
    Standby,
}

/// The condition of a container that decides whether it may have rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Entitlement {
    /// It asks for no valid name.
    Unnamed,
    /// It runs, is healthy enough and has an address.
    Earned,
    /// It has restarted, and may not have its old address.
    Unconfirmed,
    /// It is restarting, or has stopped under `linger until-removed`.
    MayReturn,
    /// It does not run, fails its check, or has no known address.
    #[default]
    Lost,
}

/// What may become of the addresses that a container's names point to.
#[derive(Clone, Copy, Debug)]
pub(super) enum AddressTenure {
    /// They stay valid: the container or service runs, or it is a container without addresses of its own.
    Kept,
    /// The engine may give them to another container, so the rows must yield at once.
    AtRisk,
}

impl RowState {
    /// Returns the state that follows this one. `decide_hold` begins or continues a hold, and returns
    /// `None` once that is over.
    pub(super) fn next(
        self,
        entitlement: Entitlement,
        address: AddressTenure,
        decide_hold: impl FnOnce(Option<Hold>) -> Option<Hold>,
    ) -> Self {
        use AddressTenure::{AtRisk, Kept};

        match entitlement {
            Entitlement::Unnamed => Self::Absent,
            Entitlement::Earned => Self::Served,
            Entitlement::Unconfirmed => self,
            Entitlement::MayReturn => match (self, address) {
                (Self::Served | Self::Held(_), Kept) => {
                    decide_hold(self.hold()).map_or(Self::Standby, Self::Held)
                }
                (Self::Served | Self::Held(_), AtRisk) => Self::Standby,
                (Self::Absent | Self::HeldOnStandby(_) | Self::Standby, _) => Self::Standby,
            },
            Entitlement::Lost => match (self, address) {
                (Self::Absent, _) => Self::Absent,
                (Self::Served | Self::Held(_), Kept) => {
                    decide_hold(self.hold()).map_or(Self::Absent, Self::Held)
                }
                (Self::Served | Self::Held(_), AtRisk)
                | (Self::HeldOnStandby(_) | Self::Standby, _) => {
                    decide_hold(self.hold()).map_or(Self::Absent, Self::HeldOnStandby)
                }
            },
        }
    }

    /// Returns whether the rows yield to those of any other container.
    pub(crate) fn is_standby(self) -> bool {
        match self {
            Self::Absent | Self::Served | Self::Held(_) => false,
            Self::HeldOnStandby(_) | Self::Standby => true,
        }
    }

    pub(crate) fn hold(self) -> Option<Hold> {
        match self {
            Self::Held(hold) | Self::HeldOnStandby(hold) => Some(hold),
            Self::Absent | Self::Served | Self::Standby => None,
        }
    }
}
