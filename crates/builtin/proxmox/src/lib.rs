//! The directive `proxmox`: names for the guests and nodes of a cluster of Proxmox VE.
//!
//! ```text
//! servers --> api --> replies, cards --> cluster, guest --> items --> inventory
//! (picks one) (trust) (read the JSON)    (what is known, and what to ask next)
//! ```
//!
//! `cluster` and `guest` do no I/O. `task` sends the requests for which they ask.

#![forbid(unsafe_code)]

mod addresses;
mod api;
mod cards;
mod cluster;
mod directive;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod guest;
mod items;
mod problems;
mod replies;
mod servers;
mod source;
mod task;
mod token;
mod trust;
mod words;

pub use directive::Proxmox;
