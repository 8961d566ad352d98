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

pub use check::{HealthCheck, HealthCheckParseError, HealthCheckTiming, HttpHealthCheck};
pub use pool::{
    AllTargetsDownPolicy, MAX_HOST_ADDRESSES, MAX_POOL_TARGETS, PoolDefinition, PoolTarget,
    SHORT_TTL, TargetAddressSource,
};
pub use target::{AddressTarget, PublicAddresses, alias};
pub use votes::{HealthBallot, HealthVoteTally, MAX_VOTES, PeerHealthVotes};
pub use wan::{
    InterfaceAddress, PublicAddressRecord, RecordSyncState, WanDiscoveryProtocol,
    WanDiscoveryServer, WanDiscoverySettings,
};
