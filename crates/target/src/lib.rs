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

pub use check::{Check, CheckError, Http, Timing};
pub use pool::{
    AddressSource, AllDown, MAX_HOST_ADDRESSES, MAX_POOL_TARGETS, Pool, PoolTarget, SHORT_TTL,
};
pub use target::{Public, Target, alias};
pub use votes::{Ballot, Count, MAX_VOTES, Tally};
pub use wan::{HostAddress, PublicRecord, RecordState, WanProtocol, WanServer, WanSettings};
