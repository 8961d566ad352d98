//! Test support: fake servers, DNS clients, virtual networks, and helpers for running the binary
//! under test.

#![forbid(unsafe_code)]

pub mod client;
pub mod cluster;
pub mod docker;
pub mod etcd;
pub mod exposition;
pub mod http;
pub mod kubernetes;
pub mod netns;
pub mod process;
pub mod program;
pub mod proxmox;
pub mod random;
pub mod servers;
pub mod tls;
pub mod upstream;
pub mod wait;
