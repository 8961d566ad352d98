//! Tests of the API, the pages and the explanations for dynamic records.

mod api;
mod explain;
pub(crate) mod fixture;
mod pages;
mod storage;
