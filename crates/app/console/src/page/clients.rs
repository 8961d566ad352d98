//! The page that lists clients.

use askama::Template;
use portolan_telemetry::admin::{AdminRequest, AdminResponse};

use super::render;
use super::view::{PageLayout, link};
use crate::Console;
use crate::clients::{ClientItem, ClientListParams};
use crate::http::parameters::UrlParameterError;
use crate::text::count;

#[derive(Template)]
#[template(path = "clients.html")]
struct ClientsPage<'a> {
    frame: PageLayout,
    /// The search text.
    question: &'a str,
    /// Whether a directive makes the server record its clients.
    is_recorded: bool,
    rows: Vec<ClientLine>,
    /// The link to the next page; empty on the last page.
    next: String,
}

/// One row of the table.
struct ClientLine {
    name: String,
    addresses: String,
    mac: String,
    source: String,
    last_query: String,
}

impl Console {
    pub(crate) fn clients_page(&self, request: &AdminRequest) -> AdminResponse {
        match self.render_clients(request) {
            Ok(page) => AdminResponse::Page(page),
            Err(UrlParameterError { detail, .. }) => AdminResponse::BadRequest(detail),
        }
    }

    fn render_clients(&self, request: &AdminRequest) -> Result<String, UrlParameterError> {
        let params = ClientListParams::parse(&request.query)?;
        let list = self.clients(&params)?;
        let title = match &*params.text {
            "" => count(list.total, "client"),
            _ => count(list.total, "matching client"),
        };
        let next = |next: &String| link("clients", &[("q", &params.text), ("after", next)]);
        Ok(render(&ClientsPage {
            frame: self.page_layout(request).with_title(&title),
            question: &params.text,
            is_recorded: self.0.clients.is_maintained(),
            rows: list.items.iter().map(ClientLine::new).collect(),
            next: list.next.as_ref().map(next).unwrap_or_default(),
        }))
    }
}

impl ClientLine {
    fn new(client: &ClientItem) -> Self {
        let [name, addresses, mac, source, last_query] = client.cells();
        Self {
            name,
            addresses,
            mac,
            source,
            last_query,
        }
    }
}
