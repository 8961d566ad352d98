//! The API's list of recently added and removed names.

use portolan_console::ListPage;
use portolan_console::NameChangeItem;

use super::Console;
use super::format_timestamp;
use super::owner::owner;
use super::parameters;
use super::parameters::ParameterError;
use portolan_table::change_history::ChangeLogEntry;

impl Console {
    /// Returns the requested page of recently added and removed names, newest first.
    pub(super) fn changes(&self, query: &str) -> Result<ListPage<NameChangeItem>, ParameterError> {
        let part = parameters::pagination(query)?;
        let changes = self.0.builder.change_log().last(usize::MAX);
        let list = ListPage::paginate(changes, &part, |entry| entry.id.to_string());
        let ListPage { items, total, next } = list.ok_or_else(parameters::stale_cursor)?;
        let host = self.host();
        let items = items
            .iter()
            .map(|entry| change_item(entry, &host))
            .collect();
        Ok(ListPage { items, total, next })
    }
}

/// Converts a change log entry to its API form. `host` is the name of this host.
pub(super) fn change_item(entry: &ChangeLogEntry, host: &str) -> NameChangeItem {
    NameChangeItem {
        id: entry.id,
        time: format_timestamp(entry.time),
        change: if entry.change.is_added {
            "came"
        } else {
            "went"
        }
        .to_owned(),
        name: entry.change.name.to_string(),
        owner: owner(&entry.change.source, host),
    }
}
