//! Integration tests that run the real binary on real sockets with real peers.
//!
//! Each module covers one user-visible area. A test that needs a program, root or a Docker Engine
//! declares that (see [`portolan_testkit::program`]).

#![forbid(unsafe_code)]

mod access;
mod backup;
mod blocklist;
mod cli;
mod clients;
mod console;
mod deploy;
mod devices;
mod dns;
mod docker;
mod dynupdate;
mod encrypted;
mod etcd;
mod faults;
mod gossip;
mod kubernetes;
mod main_job;
mod names;
mod observe;
mod outgoing;
mod pools;
mod problems;
mod proxies;
mod proxmox;
mod publish;
mod querylog;
mod server;
mod situations;
mod soak;
mod stored;
mod support;
mod upstreams;
