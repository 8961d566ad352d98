//! Tests of the Kubernetes source, against a fake API server and, with `just test-long`, a
//! real one.

mod client;
mod configuration;
mod credentials;
mod earlier_names;
mod exec;
mod explain;
mod fixture;
mod import;
mod ingresses;
mod kubectl;
mod outage;
mod pods;
mod provider_specific;
mod proxy;
mod publish;
mod real;
mod routes;
mod secure_api;
mod services;
mod zones;
