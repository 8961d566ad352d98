//! A workspace-hack crate that contains only dependencies and their features.
//!
//! Cargo recompiles a dependency for each set of features, and the set depends on which of our
//! crates are built together. All tests depend on this crate, so that testing one crate and testing
//! the workspace share the same builds. `scripts/serve` builds it for the same reason.
