//! The `custom-records` directive: A, AAAA and CNAME records in the shared settings.
//!
//! `stored` defines their form in the settings, and `source` copies them to the record table. The
//! API and `portolan record` belong to `dynupdate`, which uses these records outside its zones.

#![forbid(unsafe_code)]

pub mod directive;
mod source;

pub use self::source::CustomRecordSource;
