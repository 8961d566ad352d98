//! The names and targets that a container asks for, with its labels or through patterns.

pub(crate) mod flagged;
pub(crate) mod labels;
pub(crate) mod names;
pub(crate) mod pattern;
pub(crate) mod records;
pub(crate) mod screening;
