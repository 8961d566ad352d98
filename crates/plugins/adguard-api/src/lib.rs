//! The part of AdGuard Home's API that Home Assistant, Homepage, Homarr and Glance use.
//!
//! The routes below `/control/` store nothing. Each calls routes of `/api/v1/` in the same process,
//! with the rights of the sender, and translates their responses.

#![forbid(unsafe_code)]

mod api;
mod lists;
mod protection;
mod statistics;
mod status;

use std::sync::{Arc, OnceLock};

use portolan_admin::RouteMethod::{self, Delete, Get, Patch, Post, Put};
use portolan_admin::handler::handler;
use portolan_admin::{AdminResponse, AdminRoute};
use portolan_cli::PluginDefinition;
use portolan_console::routes::all_routes;
use portolan_console::{Console, ConsolePlugin, PluginRegistry, RoutePlugin};
use serde_json::{Value, json};

use self::api::{ApiClient, ApiError, ApiResult};

/// The entry for the list of plugins.
pub const DEFINITION: PluginDefinition = PluginDefinition::without_directive::<AdGuardApi>(&[]);

#[derive(Default)]
struct AdGuardApi;

impl ConsolePlugin for AdGuardApi {
    fn register(self: Arc<Self>, plugins: &mut PluginRegistry) {
        plugins.pages.routes.push(self);
    }
}

impl RoutePlugin for AdGuardApi {
    fn routes(&self, console: &Console) -> Vec<AdminRoute> {
        // The console is still collecting its routes, so they are read at the first request.
        let routes = Arc::new(OnceLock::new());
        let route = |method| {
            let state = &(console.clone(), Arc::clone(&routes), method);
            let handle = handler(state, async |(console, routes, method), request| {
                let client = ApiClient {
                    routes: routes.get_or_init(|| all_routes(&console)),
                    console: &console,
                    request: &request,
                };
                match translate(&client, method).await {
                    Ok(Some(body)) => AdminResponse::Json(body.to_string()),
                    Ok(None) => AdminResponse::Text(String::new()),
                    Err(ApiError { status, detail }) => AdminResponse::ErrorText { status, detail },
                }
            });
            console
                .access
                .accounts
                .basic_route(method, "/control/{*route}", handle)
        };
        [Get, Post, Put, Patch, Delete].map(route).into()
    }
}

/// Carries out a request, and returns the body of its response, if it has one.
async fn translate(client: &ApiClient<'_>, method: RouteMethod) -> ApiResult<Option<Value>> {
    let state = protection::BlockState::read(client).await?;
    let path = &client.request.path;
    let body = match (method, path.trim_prefix("/control/")) {
        (Get, "status") => status::status(client, &state),
        (Get, "stats") => statistics::stats(client).await?,
        (Get, "querylog/config") => statistics::query_log_config(client).await?,
        (Get, "filtering/status") => lists::status(client, &state).await?,
        (Get, "safesearch/status") => json!({"enabled": state.safe_search}),
        (Get, "parental/status" | "safebrowsing/status" | "dhcp/status") => {
            json!({"enabled": false})
        }
        (Post, "version.json") => json!({"disabled": true}),
        (Post, "filtering/refresh") => lists::refresh(client).await?,
        (_, route) => return change(client, &state, method, route).await.map(|()| None),
    };
    Ok(Some(body))
}

async fn change(
    client: &ApiClient<'_>,
    state: &protection::BlockState,
    method: RouteMethod,
    route: &str,
) -> ApiResult<()> {
    match (method, route) {
        (Post, "protection") => protection::set_protection(client).await,
        (Post, "filtering/config") => protection::set_filtering(client, state).await,
        (Put, "safesearch/settings") => protection::set_safe_search(client).await,
        (Post, "filtering/add_url") => lists::add(client).await,
        (Post, "filtering/remove_url") => lists::remove(client).await,
        (Post, "filtering/set_url") => lists::switch(client).await,
        // Home Assistant shows the text of this status, but takes 404 for an outdated server.
        _ => Err(ApiError::new(
            501,
            "Portolan does not have this part of AdGuard Home's API: use its console or its Corefile",
        )),
    }
}
