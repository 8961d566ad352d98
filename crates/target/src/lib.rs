//! What names may point to, and how that is checked: the terms that the configuration, labels
//! and the tasks that obey them have in common.
//!
//! The crate knows no clock and no socket.

#![forbid(unsafe_code)]

mod check;
mod pool;
mod target;
mod votes;
mod wan;

pub use check::{CheckParseError, CheckTiming, HealthCheck, HttpCheck};
pub use pool::{
    AddressSource, AllDownPolicy, MAX_HOST_ADDRESSES, MAX_POOL_TARGETS, PoolDefinition, PoolTarget,
    SHORT_TTL,
};
pub use target::{AddressTarget, PublicAddresses, alias};
pub use votes::{HealthBallot, MAX_VOTES, PeerVotes, VoteTally};
pub use wan::{
    InterfaceAddress, PublicRecord, RecordSyncState, WanProtocol, WanServer, WanSettings,
};
