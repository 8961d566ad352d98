//! Names for the devices and containers that send queries.
//!
//! ```text
//! workers --ClientDirectory::log--> activity --> task --> table --> snapshot --identify--> workers
//!                                                 ^
//!                     neighbor table, containers, local and upstream PTR records
//! ```
//!
//! A query never waits for a name, but it may wait briefly for a MAC address. Workers read an
//! immutable snapshot through [`ClientDirectory::identify`], and report each client about once a
//! second. A background task finds the MAC addresses and names of the reported clients, and
//! publishes a new snapshot.
//!
//! | Module | Contents |
//! |---|---|
//! | `directory` | The handle that the rest of the server uses |
//! | `identity`, `mac`, `name` | What is known about a client |
//! | `pattern` | The words with which other directives select clients |
//! | `directive`, `configured` | The `clients` directive, and its lookup tables |
//! | `origin` | The sender of a query, or the client behind a forwarder |
//! | `snapshot`, `activity` | What workers read, and what they report |
//! | `table` | The known addresses and the decisions about their names, without I/O |
//! | `tracker`, `task` | The background work that fills the table |
//! | `held` | The queries that wait for a MAC address |
//! | `links`, `neighbors`, `reverse` | The kernel's tables, and PTR lookups |
//! | `location` | The IPv4 address that belongs to a MAC address, for the sources that name machines |
//! | `sightings` | The first and the last query of each device, at any member |
//! | `restricted`, `problems` | Signs that restrictions miss their devices, and the problems |

#![forbid(unsafe_code)]

mod activity;
mod configured;
mod containers;
mod devices;
pub mod directive;
mod directory;
mod held;
mod identity;
mod links;
mod location;
mod mac;
mod name;
mod neighbors;
mod origin;
mod pattern;
mod problems;
mod restricted;
mod reverse;
mod roles;
mod sightings;
mod snapshot;
mod table;
mod task;
mod tracker;

pub use containers::ContainerNames;
pub use devices::DeviceAddresses;
pub use directive::{ClientNameRule, ClientSettings};
pub use directory::{ClientDirectory, NamedClient};
pub use identity::{ClientIdentity, ClientNameSource, ClientRole};
pub use location::{DeviceLocation, NeighborReader, NeighborView};
pub use mac::MacAddress;
pub use name::ClientName;
pub use pattern::{ClientId, ClientPattern, ClientPatternError};
pub use reverse::{ReverseLookupBlock, ReverseLookups};
pub use sightings::{Sighting, SightingPolicy};
pub use snapshot::KnownClients;
pub use table::summary::ClientSummary;
pub use tracker::ClientSources;
