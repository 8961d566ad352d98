//! The words for verdicts and faults, in `explain`, `containers` and `status`.

pub(crate) mod container_match;
pub(crate) mod fault_report;
mod inherited;
pub(crate) mod linger;
mod matches;
pub(crate) mod missing_name;
mod near_miss;
pub(crate) mod outage;
pub(crate) mod problems;
pub(crate) mod summary;
