//! The routes of the API that read the state of the server, and those for flushing and failover.

use std::sync::{Arc, OnceLock};

use portolan_admin::error::{RequestError, UrlParameterError};
use portolan_admin::fields::{Fields, expect_none};
use portolan_admin::handler::{get, handler, json, respond};
use portolan_admin::{
    AdminRequest, AdminResponse, AdminRoute, EndpointKind, NamedTokenAccess, RouteAccessLevel,
    RouteMethod,
};
use portolan_forward::UpstreamStatus;
use portolan_inspection::explain::query::{ExplainError, Reader};
use portolan_inspection::records::owner::change_item;
use portolan_inspection::status::pools::pool_items;
use portolan_inspection::{
    AddressPoolItem, ClientItem, ListPage, ListPager, NameChangeItem, QueryExplanation,
    ServerStatus, TopQueriedName,
};
use portolan_table::NameCounts;

use super::dismiss::lost_changes;
use super::events::events;
use super::operations::all_operations;
use super::wan;
use crate::Console;
use crate::flush::FLUSH_PATH;
use crate::openapi::openapi_document;
use crate::parameters::{self, ClientListParams, paginated, paginated_by};

/// The number of names that `top_names` returns at most.
const MAX_TOP_NAMES: usize = 10;

pub(super) fn api_routes(console: &Console) -> Vec<AdminRoute> {
    let state = (console.clone(), Arc::new(ListPager::new(&console.tasks)));
    let clients = handler(&state, async |(console, pager), request| {
        let params = Fields::parse(&request.query).and_then(ClientListParams::read);
        respond(params.and_then(|params| list_clients(&console, &pager, &params)))
    });
    vec![
        openapi_route(console),
        get("/api/v1/status", console, async |console, request| {
            respond(match expect_none(&request.query) {
                Ok(()) => Ok(status_with_details(&console, Some(&request)).await.0),
                Err(error) => Err(error),
            })
        })
        .for_visitors()
        .with_named_tokens(NamedTokenAccess::All),
        get("/api/v1/explain", console, async |console, request| {
            respond(explanation(&console, &request).await)
        })
        .for_visitors(),
        get("/api/v1/records", console, async |console, request| {
            tagged_records(&console, &request).await
        })
        .in_turn(),
        get("/api/v1/changes", console, async |console, request| {
            respond(list_changes(&console, &request.query))
        }),
        get("/api/v1/members", console, async |console, request| {
            let members = console.view.clusters.members();
            respond(paginated(&request.query, members, |member| {
                member.id.clone()
            }))
        }),
        get("/api/v1/sources", console, async |console, request| {
            let sources = console.status.sources().await;
            respond(paginated(&request.query, sources, |source| {
                format!("{} {}", source.kind, source.name)
            }))
        }),
        upstreams_route(console),
        get("/api/v1/pools", console, async |console, request| {
            respond(list_pools(&console, &request.query))
        }),
        get("/api/v1/wan", console, async |console, request| {
            respond(expect_none(&request.query).map(|()| wan::document(&console.wan)))
        }),
        get("/api/v1/events", console, async |console, request| {
            events(&console, &request)
                .await
                .unwrap_or_else(RequestError::into_response)
        }),
        console.authorized_route(RouteMethod::Get, "/api/v1/clients", clients),
        AdminRoute {
            access: RouteAccessLevel::Owner,
            ..get("/api/v1/top", console, async |console, _| {
                AdminResponse::Json(json(&top_names(&console)))
            })
        },
        AdminRoute {
            method: RouteMethod::Post,
            access: RouteAccessLevel::Authorized,
            ..get(
                "/api/v1/flush",
                console,
                async |console, request| match console
                    .caches
                    .flush_everywhere(&console.members.requests, &request.query)
                    .await
                {
                    Ok(report) => AdminResponse::Json(json(&report)),
                    Err(detail) => AdminResponse::BadParameter { name: None, detail },
                },
            )
        },
    ]
}

/// Returns the route of the API's description, which is made for its first request.
fn openapi_route(console: &Console) -> AdminRoute {
    let state = (console.clone(), Arc::new(OnceLock::new()));
    get(
        "/api/v1/openapi.json",
        &state,
        async |(console, document), _| {
            let text =
                document.get_or_init(|| openapi_document(&all_operations(&console)).to_string());
            AdminResponse::Json(text.clone())
        },
    )
}

fn upstreams_route(console: &Console) -> AdminRoute {
    let state = (console.clone(), Arc::new(ListPager::new(&console.tasks)));
    get(
        "/api/v1/upstreams",
        &state,
        async |(console, pager), request| {
            let all = || console.status.upstreams();
            respond(paginated_by(&pager, &request.query, all, |upstream| {
                upstream.address.clone()
            }))
        },
    )
}

pub(super) fn flush_route(console: &Console) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        method: RouteMethod::Post,
        access: RouteAccessLevel::Authorized,
        ..get(FLUSH_PATH, console, async |console, request| match console
            .caches
            .flush_everywhere(&console.members.requests, &request.query)
            .await
        {
            Ok(report) => AdminResponse::Json(json(&report)),
            Err(error) => AdminResponse::BadRequest(error),
        })
    }
}

/// Returns `/serving`, the check for load balancers and keepalived.
pub(crate) fn serving_route(console: &Console) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Health,
        access: RouteAccessLevel::Anyone,
        ..get("/serving", console, async |console, _| {
            console.members.probe_upstreams();
            match console.members.reason_to_yield() {
                Some(reason) => AdminResponse::Unavailable(reason.to_owned()),
                None => AdminResponse::Text("OK".to_owned()),
            }
        })
    }
}

/// Returns the status as the sender of `request` may see it, or as any reader may, with the name counts
/// and upstream states that it was computed from.
pub(crate) async fn status_with_details(
    console: &Console,
    request: Option<&AdminRequest>,
) -> (ServerStatus, NameCounts, Vec<UpstreamStatus>) {
    let is_authorized = request.is_some_and(|request| request.identity.author().is_some());
    let lost_changes = match request {
        Some(request) => lost_changes(console, request).await,
        None => Vec::new(),
    };
    let (mut status, name_counts, upstreams) = console
        .status
        .collect(is_authorized, || {
            console.members.all_problems(is_authorized)
        })
        .await;
    status.not_reporting = console.members.reports.not_reporting();
    status.lost_changes = lost_changes;
    if request.is_some_and(|request| !request.identity.may_read()) {
        status.keep_only_counts();
    }
    (status, name_counts, upstreams)
}

/// Explains the query that the parameters of a request describe.
pub(crate) async fn explanation(
    console: &Console,
    request: &AdminRequest,
) -> Result<QueryExplanation, UrlParameterError> {
    let mut params = parameters::explain_params(&request.query)?;
    // A foreign page must not be able to make this server send queries.
    params.resolve &= !request.is_cross_origin;
    let reader = Reader {
        address: request.client,
        is_authorized: request.identity.author().is_some(),
        may_read: request.identity.may_read(),
    };
    console
        .explainer
        .explain(&params, reader)
        .await
        .map_err(|error| match error {
            ExplainError::Client(detail) => UrlParameterError::new("client", detail),
            ExplainError::Listener(detail) => UrlParameterError::new("to", detail),
            ExplainError::Type(detail) => UrlParameterError::new("type", detail),
            ExplainError::NotListening => UrlParameterError::general(error.to_string()),
        })
}

/// Returns the requested records with an entity tag, or "not modified" if the client's tag is
/// current.
async fn tagged_records(console: &Console, request: &AdminRequest) -> AdminResponse {
    let mut filter = match parameters::record_filter(&request.query) {
        Ok(filter) => filter,
        Err(error) => return RequestError::from(error).into_response(),
    };
    filter.has_links = request.identity.author().is_some();
    // The tag is never newer than the records, so a client misses no change.
    let tag = console.records.version().await;
    if request.matches_etag(&tag) {
        return AdminResponse::Unchanged(tag);
    }
    let list = console.records.page(filter).await;
    AdminResponse::Tagged {
        tag,
        text: json(&list),
    }
}

/// Returns the requested page of recently added and removed names, newest first.
fn list_changes(
    console: &Console,
    query: &str,
) -> Result<ListPage<NameChangeItem>, UrlParameterError> {
    let changes = console.view.builder.change_log().last(usize::MAX);
    let ListPage { items, total, next } = paginated(query, changes, |entry| entry.id.to_string())?;
    let host = console.view.host();
    let items = items
        .iter()
        .map(|entry| change_item(entry, &host))
        .collect();
    Ok(ListPage { items, total, next })
}

/// Returns the requested page of pools.
fn list_pools(
    console: &Console,
    query: &str,
) -> Result<ListPage<AddressPoolItem>, UrlParameterError> {
    // Pools in different blocks may share a name, so the cursor is the index.
    let all = pool_items(&console.pools, &console.view.active_config.load())
        .enumerate()
        .collect();
    let ListPage { items, total, next } = paginated(query, all, |(index, _)| index.to_string())?;
    Ok(ListPage {
        items: items.into_iter().map(|(_, pool)| pool).collect(),
        total,
        next,
    })
}

/// Returns one page of the clients that match the parameters.
fn list_clients(
    console: &Console,
    pager: &ListPager<ClientItem>,
    params: &ClientListParams,
) -> Result<ListPage<ClientItem>, UrlParameterError> {
    let all = || {
        let household = console.view.household();
        console
            .view
            .clients
            .list()
            .iter()
            .map(|summary| ClientItem::new(summary, &household))
            .filter(|item| item.contains(&params.text))
            .collect()
    };
    pager
        .page(&params.text, &params.page, all, ClientItem::key)
        .ok_or_else(parameters::stale_cursor)
}

/// Returns the most frequently queried names since sampling was turned on, in descending order.
fn top_names(console: &Console) -> ListPage<TopQueriedName> {
    let items: Vec<TopQueriedName> = console
        .view
        .server
        .watch_names(MAX_TOP_NAMES)
        .into_iter()
        .map(|(name, count)| TopQueriedName {
            name: name.to_string(),
            count,
        })
        .collect();
    ListPage {
        total: items.len(),
        items,
        next: None,
    }
}
