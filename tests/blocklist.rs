//! Tests of block lists, with nginx as the server of the lists.

mod answers;
mod clients;
mod directives;
mod downloads;
mod files;
pub(crate) mod fixture;
mod formats;
mod household;
pub(crate) mod import;
pub(crate) mod nginx;
