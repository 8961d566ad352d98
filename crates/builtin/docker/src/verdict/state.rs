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
//! The diagram leaves out four transitions:
//!
//! - Rows on standby are held again when their container may no longer return.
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
    Held {
        hold: Hold,
        /// Whether the rows also yield, as they do on standby.
        is_standby: bool,
    },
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

impl RowState {
    /// Returns the state that follows this one. `decide_hold` begins or continues a hold, and returns
    /// `None` once that is over. Rows yield at once if their container may lose its address.
    pub(super) fn next(
        self,
        entitlement: Entitlement,
        may_lose_address: bool,
        decide_hold: impl FnOnce(Option<Hold>) -> Option<Hold>,
    ) -> Self {
        let is_standby = self.is_standby() || may_lose_address;
        let held = || decide_hold(self.hold()).map(|hold| Self::Held { hold, is_standby });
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
