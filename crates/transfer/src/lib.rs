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
mod copies;
mod expiry;
mod lag;
mod notices;
mod notifier;
mod primary;
mod problems;
mod schedule;
mod secondary;
mod store;

pub use copies::Copies;
pub use copies::CopyParts;
pub use copies::CopySnapshot;
pub use expiry::Expiries;
pub use notices::Notice;
pub use notices::Notices;
pub use notices::Verdict;
pub use notifier::Notifier;
pub use primary::Failure;
pub use primary::Primary;
pub use secondary::Secondary;
pub use store::Store;
