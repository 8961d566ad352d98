//! Tests of features in the situations in which they meet other features: a reload under load, blocks
//! that differ only in their clients, chained `forward` directives, and files that hide their change.

mod files;
mod forward;
mod twin_blocks;
