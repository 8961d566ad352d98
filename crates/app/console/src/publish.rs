//! Moved to `portolan_publish`.

pub use portolan_publish::PublishFailure;
pub use portolan_publish::PublishState;
pub use portolan_publish::PublisherZoneStatus;
