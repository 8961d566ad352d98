//! Names from [hosts files](hosts).
//!
//! A task loads the files of one directive, monitors them, and sends the changes to the record
//! table as [`RecordChangeBatch`](portolan_table::RecordChangeBatch)es. It knows nothing about
//! lookups or clients.

#![forbid(unsafe_code)]

#[cfg(test)]
mod fixture;
pub mod hosts;
mod problems;
mod sink;

pub use hosts::{HostsFileConfig, HostsMetrics, HostsTask};
pub use sink::FileTaskHandle;
