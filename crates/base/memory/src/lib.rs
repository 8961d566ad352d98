//! The memory limit of the process, and the room that is left for large inputs.
//!
//! The kernel kills a container that exceeds its limit, and DNS stops with it. Code that loads an
//! input of any size therefore estimates its cost, and asks a [`MemoryBudget`] first.

mod budget;
mod limit;

pub use self::budget::{MemoryBudget, NotEnoughMemory, ensure_room};
pub use self::limit::limit;
