//! Reports the public address of the `wan-address` directive through the command line and HTTP.

mod command;
mod documents;
mod records;

pub(crate) use self::command::command;
pub(crate) use self::documents::document;
pub(crate) use self::documents::page_route;
pub(crate) use self::documents::route;
pub(crate) use self::records::track_records;
