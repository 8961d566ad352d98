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
//! Rows on standby are held again when their container may no longer return.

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
    Held {
        hold: Hold,
        /// Whether the rows also yield, as they do on standby.
        is_standby: bool,
    },
    /// The container does not run, and its rows yield to those of any other container.
    Standby,
}

/// What a container's present facts entitle it to.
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
    /// It has stopped, fails its check or is removed.
    #[default]
    Lost,
}

impl RowState {
    /// Returns the state that follows this one. `hold` begins or continues a hold, and returns `None`
    /// once that is over. Rows yield at once if the container `may_lose_address` that they point to.
    pub(super) fn next(
        self,
        entitlement: Entitlement,
        may_lose_address: bool,
        hold: impl FnOnce(Option<Hold>) -> Option<Hold>,
    ) -> Self {
        let is_standby = self.is_standby() || may_lose_address;
        let held = || hold(self.hold()).map(|hold| Self::Held { hold, is_standby });
        match (self, entitlement) {
            (_, Entitlement::Unnamed) => Self::Absent,
            (_, Entitlement::Earned) => Self::Served,
            (_, Entitlement::Unconfirmed) => self,
            (Self::Absent, Entitlement::MayReturn) => Self::Standby,
            (_, Entitlement::MayReturn) if is_standby => Self::Standby,
            (_, Entitlement::MayReturn) => held().unwrap_or(Self::Standby),
            (Self::Absent, Entitlement::Lost) => Self::Absent,
            (_, Entitlement::Lost) => held().unwrap_or(Self::Absent),
        }
    }

    /// Returns whether the rows yield to those of any other container.
    pub(crate) fn is_standby(self) -> bool {
        match self {
            Self::Absent | Self::Served => false,
            Self::Held { is_standby, .. } => is_standby,
            Self::Standby => true,
        }
    }

    pub(crate) fn hold(self) -> Option<Hold> {
        match self {
            Self::Held { hold, .. } => Some(hold),
            Self::Absent | Self::Served | Self::Standby => None,
        }
    }
}
