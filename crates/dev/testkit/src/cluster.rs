//! Test clusters: several servers that share names, each with its own fake Docker Engine.
//!
//! A [`TestNode`] is one process under test plus a fake engine whose containers the test starts and
//! stops. A [`TestCluster`] is several nodes, on loopback addresses or on the hosts of a
//! [`crate::netns::VirtualNetwork`]. The expected answers are derived from the containers: see
//! [`TestCluster::expected`]. They are verified over DNS, never through the servers' own counters.

mod admin;
mod bounds;
mod churn;
mod engine;
mod expected;
mod group;
mod host;
mod hostile;
mod hosts_file;
mod node;
mod probe;
mod rolling;
mod series;
mod settings;
#[cfg(test)]
mod tests;

pub use admin::MemberEntry;
pub use bounds::AnswerBounds;
pub use churn::ContainerChurn;
pub use expected::{AnswerDiff, ExpectedRecords};
pub use group::TestCluster;
pub use host::NodeHost;
pub use hostile::{send_datagrams, send_garbage, send_kill_payloads};
pub use node::TestNode;
pub use probe::{NodeProbe, ProbeReply};
pub use rolling::{RollingRestartReport, restart_all};
pub use series::DurationSeries;
pub use settings::NodeSettings;
