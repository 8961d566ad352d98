//! The `wan-address` directive: what people and programs are told of the public address.

mod command;
mod documents;
mod records;

pub(crate) use self::command::command;
pub(crate) use self::documents::{document, page_route, route};
pub(crate) use self::records::track_records;
