//! The page that lists the operations of the API for people.

use std::collections::BTreeMap;

use askama::Template;
use portolan_admin::{AdminRequest, AdminResponse};

use super::operations::all_operations;
use crate::Console;
use crate::openapi::Operation;
use crate::page::render;
use crate::page::view::PageLayout;

#[derive(Template)]
#[template(path = "api.html")]
struct ApiPage {
    frame: PageLayout,
    /// The operations by the first segment of their paths. Those that are alone come first.
    topics: BTreeMap<&'static str, Vec<Operation>>,
}

pub(crate) fn api_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    let operations = all_operations(console);
    let all: Vec<_> = operations.iter().map(Operation::topic).collect();
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for operation in operations {
        let is_alone = all
            .iter()
            .filter(|topic| **topic == operation.topic())
            .count()
            == 1;
        topics
            .entry(if is_alone { "" } else { operation.topic() })
            .or_default()
            .push(operation);
    }
    let frame = console.page_layout(request).with_title("API");
    AdminResponse::Page(render(&ApiPage { frame, topics }))
}

impl Operation {
    fn topic(&self) -> &'static str {
        self.path.split('/').nth(1).unwrap_or_default()
    }

    /// Returns the name and the description of each parameter, and whether it is required.
    fn parameter_lines(&self) -> impl Iterator<Item = (&str, &str, bool)> {
        self.parameters.iter().map(|parameter| {
            let text = |field| parameter[field].as_str().unwrap_or_default();
            (
                text("name"),
                text("description"),
                parameter["required"] == true,
            )
        })
    }
}
