//! Names from the files of reverse proxies.

#![forbid(unsafe_code)]

#[cfg(test)]
mod fixture;
mod problems;
mod sink;
pub mod traefik;

pub use sink::FileTaskHandle;
