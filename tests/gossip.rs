//! Tests of clusters: several servers that share their container names.
//!
//! Most tests run their nodes on loopback addresses. Tests that cut links give each node its own
//! network namespace, and need root.

mod absence;
mod addresses;
mod admission;
mod causes;
mod churn;
mod containers;
mod discovery;
mod failover;
mod failure;
mod fixture;
mod holds;
mod host_names;
mod hostile;
mod hosts;
mod joining;
mod joyride;
mod kills;
mod lans;
mod limits;
mod members;
mod minimal_config;
mod moving;
mod owners;
mod partition;
mod publish;
mod reload;
mod restart;
mod rolling;
mod rules;
mod secondary;
mod spread;
mod status;
mod strangers;
mod topology;
mod unauthorized;
pub(crate) mod upgrade;
mod votes;
mod zones;
