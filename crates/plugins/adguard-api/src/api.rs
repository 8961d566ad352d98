//! Calls to the routes of this server's own API.

use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, RouteMethod};
use portolan_console::Console;
use portolan_state::MEMBER_REPLY_TIMEOUT;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A client of the API that acts for the sender of one request.
pub(crate) struct ApiClient<'a> {
    pub(crate) console: &'a Console,
    pub(crate) routes: &'a [AdminRoute],
    pub(crate) request: &'a AdminRequest,
}

/// The HTTP status and the message of a request that has failed.
pub(crate) struct ApiError {
    pub(crate) status: u16,
    pub(crate) detail: String,
}

pub(crate) type ApiResult<T> = Result<T, ApiError>;

/// The response to a change of blocking.
#[derive(Deserialize)]
pub(crate) struct BlockChange {
    pub(crate) changed: bool,
    pub(crate) text: String,
}

/// The status of a route whose directive is not configured.
const NOT_CONFIGURED: u16 = 409;

impl ApiClient<'_> {
    /// Parses the body of the sender's request.
    pub(crate) fn body<T: DeserializeOwned>(&self) -> ApiResult<T> {
        serde_json::from_str(&self.request.body)
            .map_err(|error| ApiError::new(400, format!("the JSON body is invalid: {error}")))
    }

    /// Reads a path below `/api/v1/`. Returns `None` if its directive is not configured.
    pub(crate) async fn get<T: DeserializeOwned>(&self, target: &str) -> ApiResult<Option<T>> {
        match self.call(RouteMethod::Get, target, String::new()).await {
            Err(error) if error.status == NOT_CONFIGURED => Ok(None),
            result => result.map(Some),
        }
    }

    /// Sends a change to a path below `/api/v1/`.
    pub(crate) async fn post(&self, path: &str, fields: Value) -> ApiResult<BlockChange> {
        self.call(RouteMethod::Post, path, fields.to_string()).await
    }

    async fn call<T: DeserializeOwned>(
        &self,
        method: RouteMethod,
        target: &str,
        body: String,
    ) -> ApiResult<T> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = AdminRequest {
            path: format!("/api/v1/{path}"),
            query: query.to_owned(),
            body,
            member_timeout: Some(MEMBER_REPLY_TIMEOUT),
            ..self.request.clone()
        };
        let route = self
            .routes
            .iter()
            .find(|route| route.method == method && route.path == request.path)
            .ok_or_else(|| ApiError::new(NOT_CONFIGURED, "a plugin is missing"))?;
        let unreadable = || ApiError::new(500, format!("the response of {path} cannot be read"));
        match route.call(request).await {
            AdminResponse::Json(text) => serde_json::from_str(&text).map_err(|_| unreadable()),
            AdminResponse::Problem { status, detail } => Err(ApiError { status, detail }),
            AdminResponse::BadParameter { detail, .. } => Err(ApiError::new(400, detail)),
            _ => Err(unreadable()),
        }
    }
}

impl ApiError {
    pub(crate) fn new(status: u16, detail: impl Into<String>) -> Self {
        let detail = detail.into();
        Self { status, detail }
    }
}
