//! Tests that the files in deploy/ are accepted by the programs they are meant for.

mod archive;
mod cluster;
mod compose;
mod configurations;
mod dashboard;
mod exposure;
mod features;
pub(crate) mod files;
mod helm;
mod jobs;
mod kubernetes;
mod layers;
mod names;
mod needs;
mod notice;
mod package;
mod pages;
mod prometheus;
mod proxmox_token;
mod proxy;
pub(crate) mod python;
mod release;
mod restricted;
mod secrets;
mod setup;
mod systemd;
mod templates;
