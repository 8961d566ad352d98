//! Replication of zones between servers.
//!
//! As a primary: [`ZoneNotifier`] watches the zones that a server block serves, updates their
//! journals, and sends NOTIFY to secondaries (RFC 1996). [`NotifyQueue`] decides what to send and
//! when, without a socket or a clock. `lag` later checks that a secondary has the version that it
//! acknowledged.
//!
//! As a secondary: [`SecondaryZoneSet`] holds zones from other servers. Each zone has a task that
//! queries its primaries and publishes new versions.

#![forbid(unsafe_code)]

pub mod active_zones;
mod clock;
mod expiry;
mod lag;
mod notifier;
mod notify_queue;
mod primary;
mod problems;
mod schedule;
mod secondary;
mod secondary_zones;
mod store;

pub use expiry::ExpiryMetrics;
pub use notifier::ZoneNotifier;
pub use notify_queue::NotifyOutcome;
pub use notify_queue::NotifyQueue;
pub use notify_queue::PendingNotify;
pub use primary::PrimaryError;
pub use primary::PrimaryServer;
pub use secondary::NotifyTarget;
pub use secondary_zones::SecondaryShared;
pub use secondary_zones::SecondarySnapshot;
pub use secondary_zones::SecondaryZoneSet;
pub use store::ZoneStore;
