//! The words for the state of containers, in `explain`, `containers` and `status`.

pub(crate) mod explain;
pub(crate) mod fault_report;
pub(crate) mod outage;
pub(crate) mod problems;
