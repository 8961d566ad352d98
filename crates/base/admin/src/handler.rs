//! Helpers that make routes and responses.

use std::future::ready;

use serde::Serialize;

use crate::EndpointKind;
use crate::error::RequestError;
use crate::named_token::NamedTokenAccess;
use crate::route::{
    AdminRequest, AdminResponse, AdminRoute, RouteAccessLevel, RouteHandler, RouteMethod,
};

/// Wraps a function as a request handler that receives a clone of `state`.
pub fn handler<S, F>(
    state: &S,
    handle: impl Fn(S, AdminRequest) -> F + Send + Sync + 'static,
) -> RouteHandler
where
    S: Clone + Send + Sync + 'static,
    F: Future<Output = AdminResponse> + Send + 'static,
{
    let state = state.clone();
    RouteHandler::for_request(move |request| handle(state.clone(), request))
}

/// Creates a `GET` [`route`] with a [`handler`].
pub fn get<S, F>(
    path: &'static str,
    state: &S,
    handle: impl Fn(S, AdminRequest) -> F + Send + Sync + 'static,
) -> AdminRoute
where
    S: Clone + Send + Sync + 'static,
    F: Future<Output = AdminResponse> + Send + 'static,
{
    route(path, handler(state, handle))
}

/// Creates a `GET` route that needs a login or a token once a password is set.
pub fn route(path: &'static str, handler: RouteHandler) -> AdminRoute {
    AdminRoute {
        serves: EndpointKind::Console,
        path,
        method: RouteMethod::Get,
        access: RouteAccessLevel::Readers,
        named_tokens: NamedTokenAccess::Full,
        method_hint: None,
        turn: None,
        handler,
    }
}

/// Creates a route for a static asset of the given media type.
pub fn asset(path: &'static str, kind: &'static str, content: &'static [u8]) -> AdminRoute {
    let handler = RouteHandler::new(move |_| ready(AdminResponse::Asset(kind, content)));
    route(path, handler).for_visitors()
}

/// Converts a handler's result to a JSON response or an error response.
pub fn respond(result: Result<impl Serialize, impl Into<RequestError>>) -> AdminResponse {
    match result {
        Ok(result) => AdminResponse::Json(json(&result)),
        Err(error) => error.into().into_response(),
    }
}

/// Serializes an API value, which cannot fail for these types.
pub fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}
