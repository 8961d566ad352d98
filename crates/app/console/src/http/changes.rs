//! The API's list of recently added and removed names.

use portolan_admin::error::UrlParameterError;

use crate::items::NameChangeItem;
use crate::list::ListPage;
use crate::records::owner::change_item;
use crate::{Console, parameters};

impl Console {
    /// Returns the requested page of recently added and removed names, newest first.
    pub(crate) fn changes(
        &self,
        query: &str,
    ) -> Result<ListPage<NameChangeItem>, UrlParameterError> {
        let page = parameters::pagination(query)?;
        let changes = self.view.builder.change_log().last(usize::MAX);
        let list = ListPage::paginate(changes, &page, |entry| entry.id.to_string());
        let ListPage { items, total, next } = list.ok_or_else(parameters::stale_cursor)?;
        let host = self.view.host();
        let items = items
            .iter()
            .map(|entry| change_item(entry, &host))
            .collect();
        Ok(ListPage { items, total, next })
    }
}
