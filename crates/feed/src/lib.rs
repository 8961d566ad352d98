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

mod desired;
mod election;
mod feed;

pub use desired::DesiredBySource;
pub use desired::DesiredRecord;
pub use desired::DesiredState;
pub use desired::MAX_PROPERTIES;
pub use desired::MAX_PROPERTY_LENGTH;
pub use desired::Precedence;
pub use desired::ProviderSpecific;
pub use election::JobLeader;
pub use election::JobOffers;
pub use election::PeerPublishState;
pub use election::PublisherElection;
pub use feed::FeedSubscription;
pub use feed::SourceFeed;
