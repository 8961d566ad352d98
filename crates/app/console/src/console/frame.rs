//! Fills the frame that all pages share.

use portolan_admin::error::RequestError;
use portolan_admin::{AdminRequest, AdminResponse};
use portolan_inspection::text::capitalize;

use super::Console;
use crate::page::layout::{ErrorPage, PageLayout};
use crate::page::login::PageRights;
use crate::page::render;
use crate::page::view::PageLink;

const OVERVIEW: PageLink = PageLink {
    page: "",
    label: "Overview",
    icon: "M12 2l2.5 7.5L22 12l-7.5 2.5L12 22l-2.5-7.5L2 12l7.5-2.5z",
};

const SERVICES: PageLink = PageLink {
    page: "services",
    label: "Services",
    icon: "M2 6h20v12H2zM7 9v6M12 9v6M17 9v6",
};

const CLIENTS: PageLink = PageLink {
    page: "clients",
    label: "Clients",
    icon: "M19 6V4H2v12h9M5 20h6M15 9h7v11h-7z",
};

const RECORDS: PageLink = PageLink {
    page: "records",
    label: "Records",
    icon: "M3 3h9l9 9-9 9-9-9zM8 7v2",
};

impl Console {
    /// Returns the layout of a page for the sender of `request`, without a title yet.
    pub fn page_layout(&self, request: &AdminRequest) -> PageLayout {
        let page = request.path.strip_prefix('/').unwrap_or_default();
        let mut of_plugins: Vec<_> = self
            .plugins
            .routes
            .iter()
            .filter_map(|plugin| plugin.link())
            .collect();
        of_plugins.sort_by_key(|link| link.label);
        let services = self.has_services().then_some(SERVICES);
        let mut frame = PageLayout {
            host: self.view.host(),
            address: self.view.configured_address(),
            rights: PageRights::of(request),
            links: [
                &[OVERVIEW],
                services.as_slice(),
                &[CLIENTS],
                &*of_plugins,
                &[RECORDS],
            ]
            .concat(),
            section: page.to_owned(),
            root: "../".repeat(page.matches('/').count()),
            here: match &*request.query {
                "" => page.to_owned(),
                query => format!("{page}?{query}"),
            },
            rejected_form: request.body.clone(),
            notice: self.notices.take(request),
            ..PageLayout::default()
        };
        frame.banners = self
            .plugins
            .controls
            .iter()
            .filter_map(|plugin| plugin.banners(self, &frame))
            .collect();
        frame
    }

    /// Returns whether this server or another member may have items for the list of services.
    pub(crate) fn has_services(&self) -> bool {
        self.view.active_config.load().has_services()
            || self.members.requests.local_member().is_some()
    }

    /// Responds with a page that says why a request has failed.
    pub fn error_page(&self, request: &AdminRequest, error: RequestError) -> AdminResponse {
        let (status, detail) = error.into_parts();
        let frame = self
            .page_layout(request)
            .with_title("This page cannot be shown");
        AdminResponse::ErrorPage {
            status,
            html: render(&ErrorPage {
                frame,
                text: &capitalize(&detail),
            }),
        }
    }
}
