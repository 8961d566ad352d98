//! Reports the public address of the `wan-address` directive over HTTP.

mod documents;
mod records;

pub(crate) use self::documents::document;
pub(crate) use self::documents::page_route;
pub(crate) use self::documents::route;
pub(crate) use self::records::track_records;
