//! Zones: what master files say, in canonical order, and what it answers.
//!
//! [`Zone::read`] takes a master file whole or says where it is wrong. A [`Zone`] is
//! immutable: whoever serves it swaps a pointer. [`Zones::answer`] says what a question
//! gets, and what is left to do elsewhere: to follow an alias, to ask below a zone cut,
//! or to pass the question on.
//!
//! The crate opens no socket and starts no task. Only [`disk`] reads files.

#![forbid(unsafe_code)]

mod absence;
mod answer;
mod build;
mod difference;
mod digest;
pub mod disk;
pub mod dnssec;
mod fields;
mod journal;
mod journals;
mod key;
mod master;
mod nsec3;
mod overlay;
mod parameters;
mod serial;
mod text;
mod transfer;
mod tree;
mod value;
mod zone;
mod zones;

pub use absence::Absence;
pub use answer::Answer;
pub use answer::End;
pub use answer::Question;
pub use difference::Difference;
pub use journal::Journal;
pub use journal::MAX_STEPS;
pub use journals::Journals;
pub use master::Doubt;
pub use master::Fault;
pub use master::Include;
pub use master::MAX_DEPTH;
pub use master::MAX_FILES;
pub use master::MAX_OCTETS;
pub use master::MAX_RECORDS;
pub use master::MAX_WARNINGS;
pub use master::Mistake;
pub use master::Source;
pub use master::Warning;
pub use master::single::read_record;
pub use nsec3::MAX_NSEC3_ITERATIONS;
pub use nsec3::Nsec3Error;
pub use overlay::Claims;
pub use overlay::Merged;
pub use serial::Row;
pub use serial::Serials;
pub use serial::is_newer;
pub use transfer::Broken;
pub use transfer::Content;
pub use transfer::Incoming;
pub use transfer::Outgoing;
pub use transfer::Progress;
pub use transfer::serial_of;
pub use value::value_text;
pub use zone::Loaded;
pub use zone::SoaTimes;
pub use zone::Zone;
pub use zones::Zones;
