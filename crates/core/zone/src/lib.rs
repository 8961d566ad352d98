//! Authoritative zones: parsing master files, storing records in canonical order, and answering
//! queries.
//!
//! [`Zone::read`] either loads a whole master file or reports the position of an error. A [`Zone`]
//! is immutable, so a server updates it by swapping a pointer. [`ZoneMap::answer`] returns the
//! response to a query and what remains for the caller to do: follow a CNAME, resolve a name below
//! a zone cut, or pass the query on.
//!
//! The crate opens no sockets and starts no tasks. Only [`disk`] reads files.

#![forbid(unsafe_code)]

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
mod unavailable;
mod value;
mod zone;
mod zones;

pub use answer::LookupOutcome;
pub use answer::ZoneAnswer;
pub use answer::ZoneQuery;
pub use difference::ZoneDiff;
pub use journal::Journal;
pub use journal::MAX_JOURNAL_ENTRIES;
pub use journals::JournalSet;
pub use master::IncludeLoader;
pub use master::InputFile;
pub use master::MAX_DEPTH;
pub use master::MAX_FILES;
pub use master::MAX_OCTETS;
pub use master::MAX_RECORDS;
pub use master::MAX_WARNINGS;
pub use master::ParseError;
pub use master::ParseErrorKind;
pub use master::WarningKind;
pub use master::ZoneWarning;
pub use master::single::read_record;
pub use nsec3::MAX_NSEC3_ITERATIONS;
pub use nsec3::Nsec3Error;
pub use overlay::MergedZone;
pub use overlay::StageClaims;
pub use serial::SerialState;
pub use serial::SerialStripe;
pub use serial::is_newer;
pub use transfer::TransferContent;
pub use transfer::TransferDecoder;
pub use transfer::TransferEncoder;
pub use transfer::TransferError;
pub use transfer::TransferProgress;
pub use transfer::serial_of;
pub use unavailable::Unavailable;
pub use value::value_text;
pub use zone::LoadedZone;
pub use zone::SoaTimes;
pub use zone::Zone;
pub use zones::ZoneMap;
