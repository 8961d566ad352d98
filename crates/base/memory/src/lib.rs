//! The memory limit of the process, and the room that is left for large inputs.
//!
//! The kernel kills a container that exceeds its limit, and DNS stops with it. Code that loads an
//! input of any size therefore estimates its cost, and asks a [`MemoryBudget`] first. Code that adds
//! to something in steps asks a [`GrowthBudget`].

#![forbid(unsafe_code)]

mod budget;
mod growth;
mod limit;
mod usage;

pub use self::budget::{MemoryBudget, ensure_room};
pub use self::growth::GrowthBudget;
pub use self::limit::{cgroup_limit, limit};
pub use self::usage::{NotEnoughMemory, total_spent};
