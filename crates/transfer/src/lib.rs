//! Zones between servers.
//!
//! Outwards: [`Notifier`] follows the zones that a server block serves, writes their
//! journals, and tells secondaries (NOTIFY, RFC 1996). What to send when is decided by
//! [`Notices`], which knows no socket and no clock. `lag` checks afterwards that a secondary has
//! the version that it acknowledged.
//!
//! Inwards: [`Copies`] are zones of other servers. Each has a task that asks its primaries,
//! and hands on what is new of it.

#![forbid(unsafe_code)]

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
