//! The directive `device-names`: DNS names for the clients that a household has named.
//!
//! Each member looks for the devices in its own neighbor table, and shares what it finds. It takes the addresses that
//! a name already has as hints, so all members soon agree about a device that talks to only one of them.

#![forbid(unsafe_code)]

mod devices;
mod source;
mod task;
mod words;

pub use source::DeviceNames;
pub use task::DeviceNameSource;
pub use words::DEVICE;
