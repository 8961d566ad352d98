//! The HTTP routes of the console and the API.

mod api;
mod api_page;
mod backup;
pub mod clients;
mod containers;
pub(crate) mod dismiss;
mod editor;
mod events;
mod login;
pub(crate) mod members;
pub(crate) mod often_off;
mod operations;
mod pages;
pub(crate) mod password;
pub(crate) mod services;
mod tokens;
pub(crate) mod upstreams;
pub(crate) mod wan;

use portolan_admin::handler::{asset, get, handler};
use portolan_admin::{AdminRoute, FALLBACK_PATH, RouteMethod};

use self::api::{api_routes, flush_route, serving_route};
use self::api_page::api_page;
use self::backup::backup_routes;
use self::clients::{client_page, clients_page};
use self::containers::container_route;
use self::dismiss::dismissal_routes;
use self::editor::editor_routes;
use self::login::login_routes;
use self::members::{forget_route, members_page};
use self::often_off::often_off_routes;
pub use self::pages::show_home;
use self::pages::{show_explain, show_records};
use self::services::service_routes;
use self::tokens::token_routes;
use self::upstreams::upstream_routes;
use crate::Console;
use crate::page::{HEALTHY_ICON, HOME_SCREEN_ICON, SCRIPT, STYLE, UNHEALTHY_ICON};

/// Returns the routes of the pages and of the API under `/api/v1/`.
pub fn all_routes(console: &Console) -> Vec<AdminRoute> {
    let mut routes = page_routes(console);
    routes.extend(api_routes(console));
    routes.extend([
        container_route(console),
        flush_route(console),
        forget_route(console),
        serving_route(console),
    ]);
    routes.extend(service_routes(console));
    routes.extend(often_off_routes(console));
    routes.extend(upstream_routes(console));
    routes.extend(login_routes(console));
    routes.extend(token_routes(console));
    routes.extend(backup_routes(console));
    routes.extend(dismissal_routes(console));
    routes.extend(editor_routes(console));
    routes.extend(
        console
            .plugins
            .routes
            .iter()
            .flat_map(|plugin| plugin.routes(console)),
    );
    routes
        .into_iter()
        .map(|route| console.with_login_form(route))
        .collect()
}

fn page_routes(console: &Console) -> Vec<AdminRoute> {
    let clients = handler(console, async |console, request| {
        clients_page(&console, &request).await
    });
    let client = handler(console, async |console, request| {
        client_page(&console, &request).await
    });
    vec![
        get("/", console, async |console, request| {
            show_home(&console, &request).await
        }),
        get("/explain", console, async |console, request| {
            show_explain(&console, &request).await
        })
        .for_visitors(),
        get("/records", console, async |console, request| {
            show_records(&console, &request).await
        })
        .in_turn(),
        console.authorized_route(RouteMethod::Get, "/clients", clients),
        console.authorized_route(RouteMethod::Get, "/client", client),
        get("/cluster", console, async |console, request| {
            members_page(&console, &request).await
        }),
        get("/api", console, async |console, request| {
            api_page(&console, &request)
        }),
        get(FALLBACK_PATH, console, async |console, request| {
            console.page_layout(&request).not_found("page")
        })
        .for_visitors(),
        asset("/style.css", "text/css", STYLE.as_bytes()),
        asset("/live.js", "text/javascript", SCRIPT.as_bytes()),
        asset("/well.svg", "image/svg+xml", HEALTHY_ICON.as_bytes()),
        asset("/unwell.svg", "image/svg+xml", UNHEALTHY_ICON.as_bytes()),
        asset("/apple-touch-icon.png", "image/png", HOME_SCREEN_ICON),
    ]
}
