//! The page that adds a list, and the page of one list.

use std::sync::Arc;

use askama::Template;
use portolan_admin::url::link;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_filtering::load::SkippedLine;
use portolan_household::Household;
use portolan_household::catalog::{CATALOG, CatalogEntry};
use portolan_inspection::text::grouped;

use crate::console::BlockingConsole;
use crate::console::items::BlockListItem;

#[derive(Template)]
#[template(path = "catalog.html")]
struct CatalogPage {
    frame: PageLayout,
    /// The group for which lists are added; empty for all.
    group: String,
    lists: Vec<BlockListItem>,
    household: Arc<Household>,
}

#[derive(Template)]
#[template(path = "list.html")]
struct ListPage {
    frame: PageLayout,
    list: BlockListItem,
    skipped: Vec<SkippedLine>,
}

impl BlockingConsole {
    pub(in crate::console) fn catalog_page(&self, request: &AdminRequest) -> AdminResponse {
        let frame = self
            .console
            .page_layout(request)
            .below("block")
            .with_title("Add a list");
        AdminResponse::Page(render(&CatalogPage {
            group: frame.parameter("group"),
            frame,
            lists: self.block_lists(true),
            household: self.console.view.household(),
        }))
    }

    pub(super) fn list_page(&self, request: &AdminRequest) -> AdminResponse {
        let frame = self.console.page_layout(request).below("block");
        let name = frame.parameter("name");
        let redact = self.console.view.redact;
        let Some(status) = self
            .service
            .lists()
            .into_iter()
            .rfind(|list| redact(&list.name) == name)
        else {
            return frame.not_found("list");
        };
        AdminResponse::Page(render(&ListPage {
            frame: frame.with_title(&name),
            list: BlockListItem::new(&status, redact),
            skipped: status.first_skipped,
        }))
    }
}

impl CatalogPage {
    /// Returns the groups of this page to which a list does not apply yet.
    fn lacking(&self, list: &BlockListItem) -> Vec<String> {
        let added = self.household.list(&list.name);
        self.household
            .groups()
            .map(|group| group.name)
            .filter(|group| self.group.is_empty() || group.as_str() == self.group)
            .filter(|group| added.is_some_and(|list| !list.applies_to(*group)))
            .map(|group| group.to_string())
            .collect()
    }

    fn added(&self, entry: &CatalogEntry) -> Option<&BlockListItem> {
        self.lists.iter().find(|list| list.source == entry.url)
    }
}

impl BlockListItem {
    pub(super) fn link(&self) -> String {
        link("list", &[("name", &self.name)])
    }

    /// Says what the list does, as in `Blocks for kids`.
    pub(super) fn purpose(&self) -> String {
        let verb = if self.is_allowlist() {
            "Allows"
        } else {
            "Blocks"
        };
        match self.selection() {
            _ if self.disabled => "Switched off".to_owned(),
            None => format!("{verb} for all groups"),
            Some(groups) => format!("{verb} for {groups}"),
        }
    }
}
