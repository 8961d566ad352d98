//! The API's list of recently added and removed names.

use portolan_admin::error::UrlParameterError;
use portolan_table::change_history::ChangeLogEntry;

use super::owner::owner;
use crate::Console;
use crate::api::NameChangeItem;
use crate::http::list::ListPage;
use crate::http::parameters;
use crate::text::format_timestamp;

impl Console {
    /// Returns the requested page of recently added and removed names, newest first.
    pub(crate) fn changes(
        &self,
        query: &str,
    ) -> Result<ListPage<NameChangeItem>, UrlParameterError> {
        let page = parameters::pagination(query)?;
        let changes = self.0.builder.change_log().last(usize::MAX);
        let list = ListPage::paginate(changes, &page, |entry| entry.id.to_string());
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
pub(crate) fn change_item(entry: &ChangeLogEntry, host: &str) -> NameChangeItem {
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
