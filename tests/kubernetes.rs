//! Tests of the Kubernetes source, against a fake API server and, with `just real-kubernetes`, a
//! real one.

mod client;
mod configuration;
mod credentials;
mod explain;
mod fixture;
mod import;
mod ingresses;
mod kubectl;
mod outage;
mod provider_specific;
mod publish;
mod real;
mod routes;
mod services;
mod zones;
