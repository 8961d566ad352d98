//! The parts that every long-running component needs: background tasks, clocks, the delay between
//! retries, readiness, and state that outlives a reload.

mod any;
mod backoff;
pub mod clock;
mod pool;
pub mod readiness;
mod tasks;

pub use self::any::wait_for_any;
pub use self::backoff::Backoff;
pub use self::pool::UsagePool;
pub use self::tasks::{BoxFuture, Tasks, run_blocking};
