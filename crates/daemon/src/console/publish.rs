//! Publishers in the API.

use portolan_console::List;
use serde_json::{Value, json};

use super::parameters::Fault;
use super::{Console, parameters};
use crate::publish::ToldZone;

// === impl Console ===

impl Console {
    /// The zones of publishers that the query of a URL asks for.
    pub(super) fn published(&self, query: &str) -> Result<List<ToldZone>, Fault> {
        let part = parameters::part(query)?;
        let key = |told: &ToldZone| format!("{} {}", told.publisher, told.zone);
        List::part(self.0.publishers.zones(), &part, key).ok_or_else(parameters::gone)
    }

    /// Lets the publisher that the query names delete the names that it holds.
    pub(super) fn confirm(&self, query: &str) -> Result<Value, Fault> {
        let name = parameters::publisher(query)?;
        match self.0.publishers.confirm(&name) {
            true => Ok(json!({ "name": name })),
            false => Err(Fault::of("name", format!("there is no publisher {name:?}"))),
        }
    }
}
