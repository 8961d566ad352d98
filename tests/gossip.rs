//! Several servers that share the names of their containers.
//!
//! Most tests have their nodes on loopback addresses. Those that cut links
//! have a host for each in a network of their own, and need root.

mod churn;
mod containers;
mod discovery;
mod failure;
mod fixture;
mod hostile;
mod joining;
mod lans;
mod limits;
mod members;
mod minimal_config;
mod mixed_versions;
mod moving;
mod owners;
mod partition;
mod publish;
mod reload;
mod restart;
mod rolling;
mod secondary;
mod spread;
mod status;
mod unauthorized;
mod votes;
mod zones;
