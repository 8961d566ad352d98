//! Configuration types for address targets, pools, health checks and public address discovery,
//! shared by the configuration, container labels and the tasks that act on them.
//!
//! The crate reads no clock and does no I/O.

#![forbid(unsafe_code)]

mod check;
mod pool;
mod target;
mod votes;
mod wan;

pub use check::CheckParseError;
pub use check::CheckTiming;
pub use check::HealthCheck;
pub use check::HttpCheck;
pub use pool::AddressSource;
pub use pool::AllDownPolicy;
pub use pool::MAX_HOST_ADDRESSES;
pub use pool::MAX_POOL_TARGETS;
pub use pool::PoolDefinition;
pub use pool::PoolTarget;
pub use pool::SHORT_TTL;
pub use target::AddressTarget;
pub use target::PublicAddresses;
pub use target::alias;
pub use votes::HealthBallot;
pub use votes::MAX_VOTES;
pub use votes::PeerVotes;
pub use votes::VoteTally;
pub use wan::InterfaceAddress;
pub use wan::PublicRecord;
pub use wan::RecordSyncState;
pub use wan::WanProtocol;
pub use wan::WanServer;
pub use wan::WanSettings;
