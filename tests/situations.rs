//! Tests of features in the situations in which they meet other features. `directives` is the table
//! of all directives that keep state, and `scenarios` has the situations that each goes through.
//! The other modules test what is particular to one directive.

mod directives;
mod files;
mod forward;
mod late_sources;
mod scenarios;
mod twin_blocks;
