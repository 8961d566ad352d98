//! The interfaces of this host, and the addresses at which other hosts reach it.

#![forbid(unsafe_code)]

mod address;
mod follow;
mod lost;
mod neighbors;
mod netlink;
mod on_link;
pub mod problems;
mod routes;
mod selection;
mod system;

pub use address::{HostInterfaceAddress, interfaces};
pub use follow::{HostAddressConsumer, HostAddressContext, HostAddressReporter};
pub use lost::LostAddressTracker;
pub use neighbors::{NeighborEntry, NeighborState, NeighborTable, NextHop, for_each_neighbor};
pub use routes::default_gateways;
pub use selection::{HostIps, host_addresses, is_default_route_veth, is_own_address};
pub use system::{has_docker_port, is_veth};
