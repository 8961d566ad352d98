//! The settings of a household: rules, pauses, lists, clients, groups and custom records.

#![forbid(unsafe_code)]

pub mod audience;
pub mod catalog;
pub mod client;
pub mod expression;
pub mod pause;
pub mod record;
pub mod rule;
pub mod schedule;
mod time_zone;

pub use self::audience::Audience;
pub use self::time_zone::time_zone;
