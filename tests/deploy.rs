//! What deploy/ ships: files that the programs they are for accept.

mod archive;
mod compose;
mod configurations;
mod dashboard;
mod dependencies;
mod features;
pub(crate) mod files;
mod import_cycles;
mod kubernetes;
mod notice;
mod package;
mod pages;
mod prometheus;
pub(crate) mod python;
mod restricted;
mod systemd;
