//! The frame that all pages share, and the page for errors.

use askama::Template;
use portolan_admin::AdminResponse;
use portolan_admin::url::{form_field, link};
use portolan_host_network::{HostIps, is_default_route_veth};
use portolan_runtime::clock::now;

use super::login::PageRights;
use super::notice::Notice;
use super::render;
use crate::PageLink;

/// The values for the layout that all console pages share.
#[derive(Clone, Default)]
pub struct PageLayout {
    /// The name of this host.
    pub host: String,
    /// The address at which clients reach this server, if the configuration gives one.
    pub address: Option<String>,
    /// The page title.
    pub title: String,
    /// Whether the icon shows that something is wrong.
    pub has_problem: bool,
    /// The rights of the viewer.
    pub rights: PageRights,
    /// The main menu.
    pub links: Vec<PageLink>,
    /// The page of the menu that is marked; empty for the overview.
    pub section: String,
    /// The relative URL of the overview's directory. Only an unknown page can be in another one.
    pub root: String,
    /// The relative URL of this page, to which its forms return.
    pub here: String,
    /// The fields of a form that was rejected.
    pub rejected_form: String,
    /// The result of the last form.
    pub notice: Option<Notice>,
    /// The HTML that plugins put at the top of the page.
    pub banners: Vec<String>,
}

#[derive(Template)]
#[template(path = "error.html")]
pub(crate) struct ErrorPage<'a> {
    pub(crate) frame: PageLayout,
    pub(crate) text: &'a str,
}

impl PageLayout {
    /// Sets the title.
    #[must_use]
    pub fn with_title(self, title: &str) -> Self {
        let title = title.trim_end_matches('.').to_owned();
        Self { title, ..self }
    }

    /// Marks another page in the menu, to which this one belongs.
    #[must_use]
    pub fn below(self, section: &str) -> Self {
        Self {
            section: section.to_owned(),
            ..self
        }
    }

    /// Responds that there is no such page, client or other `noun`.
    pub fn not_found(self, noun: &str) -> AdminResponse {
        let html = render(&ErrorPage {
            frame: self.with_title(&format!("There is no such {noun}")),
            text: "The address may be mistyped, or what it pointed to was renamed or removed.",
        });
        AdminResponse::ErrorPage { status: 404, html }
    }

    /// Returns a parameter of the page's URL; empty if it is missing.
    pub fn parameter(&self, name: &str) -> String {
        self.here
            .split_once('?')
            .and_then(|(_, query)| form_field(query, name))
            .unwrap_or_default()
    }

    /// Returns what was typed into a field if a form with the same `form` field was rejected, and
    /// otherwise `usual`.
    pub fn typed(&self, form: &str, field: &str, usual: &str) -> String {
        let value = |name| form_field(&self.rejected_form, name).unwrap_or_default();
        if value("form") == form {
            value(field)
        } else {
            usual.to_owned()
        }
    }

    /// Returns the address to enter in a router, or words for it if it is unknown, as it is in a
    /// container with a network of its own.
    pub fn host_address(&self) -> String {
        let detected = || {
            let mut host = HostIps::default();
            host.refresh(now());
            let address = host.addresses().first()?.to_string();
            (!is_default_route_veth()).then_some(address)
        };
        self.address
            .clone()
            .or_else(detected)
            .unwrap_or_else(|| "the address of this host".to_owned())
    }

    /// Returns the URL of the login page, which returns to this page.
    pub fn login_link(&self) -> String {
        format!("{}{}", self.root, link("login", &[("next", &self.here)]))
    }
}
