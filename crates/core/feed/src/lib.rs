//! Distributes the current records of sources to listeners.
//!
//! A [`SourceFeed`] records the rows of the sources in one layer of the table. A consumer, such as
//! the cluster, holds a [`FeedSubscription`], which returns the sources that changed since its last
//! read, each with all of its rows.
//!
//! **Recording a change never waits for a listener.** A slow listener misses intermediate states of
//! a source, but never its current state. The memory kept for a listener is bounded by the sources
//! that it has received plus those that exist.
//!
//! [`DesiredState`] holds the records that sources want published on other DNS servers, separately
//! from those that are served here. A [`PublisherElection`] holds the desired records of other
//! members and decides which member publishes them.
//!
//! The crate has no clock and no tasks, and does not depend on its consumers.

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
