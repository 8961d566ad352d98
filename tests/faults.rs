//! Tests of a disk, a clock, a memory limit and a link that fail. `stores` is the table of all that the server
//! keeps on a disk, and `rows` has the faults that each goes through.

pub(crate) mod clock;
mod containers;
mod disk;
mod guards;
mod host;
mod known_hosts;
mod memory;
mod proxmox;
mod proxy_facts;
mod recovery;
mod rows;
mod sightings;
mod sites;
mod slow;
mod stores;
mod time;
mod unreachable;
mod upstreams;
mod wear;
