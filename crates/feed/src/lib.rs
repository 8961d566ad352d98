//! What sources say now, for whoever listens.
//!
//! A [`Feed`] notes what the sources of one layer of the table assert. Whoever needs to
//! know that, such as the cluster, has a [`Listener`]: it gives the sources that changed
//! since it was asked last, each with all its rows.
//!
//! **Noting never waits for a listener.** One that is slow misses what a source said in
//! between, never what the source says now. What is kept for it is bounded by the sources
//! that it was told of and those that there are.
//!
//! [`Wishes`] are what sources want other DNS servers to be told, beside what is answered
//! here. A [`Board`] has those of other members, and says which member publishes them.
//!
//! The crate knows no clock, no task and nobody who listens.

#![forbid(unsafe_code)]

mod board;
mod feed;
mod wishes;

pub use board::Board;
pub use board::Offers;
pub use board::Others;
pub use board::Turn;
pub use feed::Feed;
pub use feed::Listener;
pub use wishes::Ground;
pub use wishes::MAX_PROPERTIES;
pub use wishes::MAX_PROPERTY_LENGTH;
pub use wishes::ProviderSpecific;
pub use wishes::Wanted;
pub use wishes::Wish;
pub use wishes::Wishes;
