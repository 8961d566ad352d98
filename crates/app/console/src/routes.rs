//! The HTTP routes of the console and the API.

mod api;
mod api_page;
mod backup;
pub mod clients;
pub(crate) mod dismiss;
mod editor;
mod events;
mod login;
pub(crate) mod members;
mod operations;
mod pages;
pub(crate) mod password;
mod tokens;
pub(crate) mod wan;

use portolan_admin::handler::{asset, get, handler};
use portolan_admin::{AdminRoute, FALLBACK_PATH, RouteMethod};

use self::api_page::api_page;
use self::backup::backup_routes;
use self::clients::{client_page, clients_page};
use self::login::login_routes;
use self::members::members_page;
use self::pages::{show_explain, show_home, show_records};
use self::tokens::token_routes;
use crate::Console;
use crate::page::{HEALTHY_ICON, HOME_SCREEN_ICON, SCRIPT, STYLE, UNHEALTHY_ICON};

impl Console {
    /// Returns the routes of the pages and of the API under `/api/v1/`.
    pub fn routes(&self) -> Vec<AdminRoute> {
        let mut routes = self.page_routes();
        routes.extend(self.api_routes());
        routes.extend([self.flush_route(), self.serving_route()]);
        routes.extend(login_routes(self));
        routes.extend(token_routes(self));
        routes.extend(backup_routes(self));
        routes.extend(self.household_routes());
        routes.extend(self.editor_routes());
        routes.extend(
            self.plugins
                .routes
                .iter()
                .flat_map(|plugin| plugin.routes(self)),
        );
        routes
    }

    fn page_routes(&self) -> Vec<AdminRoute> {
        let clients = handler(self, async |console, request| {
            clients_page(&console, &request).await
        });
        let client = handler(self, async |console, request| {
            client_page(&console, &request).await
        });
        vec![
            get("/", self, async |console, request| {
                show_home(&console, &request).await
            }),
            get("/explain", self, async |console, request| {
                show_explain(&console, &request).await
            }),
            get("/records", self, async |console, request| {
                show_records(&console, &request).await
            }),
            self.authorized_route(RouteMethod::Get, "/clients", clients),
            self.authorized_route(RouteMethod::Get, "/client", client),
            get("/cluster", self, async |console, request| {
                members_page(&console, &request).await
            }),
            get("/api", self, async |console, request| {
                api_page(&console, &request)
            }),
            get(FALLBACK_PATH, self, async |console, request| {
                console.page_layout(&request).not_found("page")
            }),
            asset("/style.css", "text/css", STYLE.as_bytes()),
            asset("/live.js", "text/javascript", SCRIPT.as_bytes()),
            asset("/well.svg", "image/svg+xml", HEALTHY_ICON.as_bytes()),
            asset("/unwell.svg", "image/svg+xml", UNHEALTHY_ICON.as_bytes()),
            asset("/apple-touch-icon.png", "image/png", HOME_SCREEN_ICON),
        ]
    }
}
