//! Several servers that share names, each with a Docker Engine of its own.
//!
//! A [`Node`] is one process under test and a fake engine, whose containers
//! the test starts and stops. A [`Cluster`] is several of them, on loopback
//! addresses or on hosts of a [`crate::netns::Network`]. Who ought to answer
//! what follows from the containers: [`Cluster::truth`]. Whether they do is
//! asked over DNS, never of the servers' own counters.

mod admin;
mod bounds;
mod churn;
mod engine;
mod expected;
mod group;
mod host;
mod hostile;
mod node;
mod probe;
mod rng;
mod rolling;
mod series;
mod settings;
#[cfg(test)]
mod tests;

pub use admin::MemberEntry;
pub use bounds::AnswerBounds;
pub use churn::ContainerChurn;
pub use expected::AnswerDiff;
pub use expected::ExpectedRecords;
pub use group::TestCluster;
pub use host::NodeHost;
pub use hostile::send_datagrams;
pub use hostile::send_garbage;
pub use hostile::send_kill_payloads;
pub use node::TestNode;
pub use probe::NodeProbe;
pub use probe::ProbeReply;
pub use rng::SeededRng;
pub use rolling::RollingRestartReport;
pub use rolling::restart_all;
pub use series::DurationSeries;
pub use settings::NodeSettings;
