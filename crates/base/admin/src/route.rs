//! The types with which other crates supply routes to the admin server, which does not know their
//! content.

use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::http::header::{
    CONTENT_DISPOSITION, CONTENT_TYPE, ETAG, HeaderName, IF_MATCH, IF_NONE_MATCH, LOCATION,
    RETRY_AFTER, SET_COOKIE,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{AppendHeaders, IntoResponse};
use tokio::sync::{Semaphore, mpsc};

use crate::EndpointKind;
use crate::identity::RequestIdentity;
use crate::named_token::NamedTokenAccess;
use crate::upload::UploadError;

/// The path of a route that answers the unknown paths outside the API. A request with another
/// method, or from a client that may not use the route, gets an empty 404 response.
pub const FALLBACK_PATH: &str = "/{*unknown}";

/// A route of the admin server: its path, method, access level and handler.
#[derive(Clone, Debug)]
pub struct AdminRoute {
    /// The kind of admin listener on which this route is served.
    pub serves: EndpointKind,
    /// The URL path, in which a segment such as `{name}` matches any text. A path may have several
    /// routes, one for each method.
    pub path: &'static str,
    /// The HTTP method that the route accepts.
    pub method: RouteMethod,
    /// The clients that may use the route.
    pub access: RouteAccessLevel,
    /// The named tokens that may use the route, unless it is open to anyone.
    pub named_tokens: NamedTokenAccess,
    /// The body of the 405 response to other methods. At most one route of a path may set this.
    pub method_hint: Option<&'static str>,
    /// The permit to run the handler, if the route's requests [take turns](Self::in_turn).
    pub turn: Option<Arc<Semaphore>>,
    /// The handler that produces the response.
    pub handler: RouteHandler,
}

/// The HTTP method of an admin route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteMethod {
    /// GET, for reading. HEAD is accepted as well.
    Get,
    /// POST, for actions.
    Post,
    /// PUT, for replacing a resource.
    Put,
    /// PATCH, for changing a part of a resource.
    Patch,
    /// DELETE, for removing a resource.
    Delete,
}

/// The set of clients that may use an admin route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteAccessLevel {
    /// Any client that can reach the endpoint.
    Anyone,
    /// Clients in an allowed network that use one of this server's host names, even if they have
    /// not logged in: see [`AdminAccessPolicy`](super::AdminAccessPolicy). The handler must show
    /// nothing private unless the sender [may read](RequestIdentity::may_read).
    Visitors,
    /// Visitors until a password is set, and then only those with a login or a token.
    Readers,
    /// Root and the server's own user, over the socket file.
    Owner,
    /// Senders that may change settings and read data about clients: root and the server's user
    /// over the socket file, a bearer token, and a console login from an allowed network. A
    /// request other than GET must not come from a page of another origin.
    Authorized,
    /// Clients in an allowed network that use one of this server's host names, even if they send a
    /// token. The handler checks Basic credentials. Status 401 has no challenge, so that a browser
    /// does not ask for them.
    Basic,
}

/// The shared async function that produces the responses of an admin route.
#[derive(Clone)]
pub struct RouteHandler {
    respond: Arc<RouteHandlerFn>,
    /// The maximum size in bytes of the file that the handler takes, if it takes one.
    pub(crate) upload_limit: Option<usize>,
}

/// The parts of an HTTP request that are passed to an admin route's handler.
#[derive(Clone, Debug, Default)]
pub struct AdminRequest {
    /// The path of the URL, still percent-encoded.
    pub path: String,
    /// The query of the URL; empty if there is none.
    pub query: String,
    /// The body of a request other than GET to a console route, such as the fields of a form.
    pub body: String,
    /// The file of an authorized sender, for a handler [that takes one](RouteHandler::with_upload).
    pub upload: Option<Result<Vec<u8>, UploadError>>,
    /// Whether the sender is authorized, and as whom.
    pub identity: RequestIdentity,
    /// The client's address, or `None` for a request over a Unix socket.
    pub client: Option<IpAddr>,
    /// Whether a header shows that `client` is a reverse proxy.
    pub is_proxied: bool,
    /// The `Last-Event-ID` header of a client that resumes an event stream.
    pub last_event: Option<String>,
    /// Whether a page of another site may have made the browser send this request.
    pub is_cross_origin: bool,
    /// The value of `If-Match` (RFC 9110 §13.1.1).
    pub if_match: Option<String>,
    /// The value of `If-None-Match` (RFC 9110 §13.1.2).
    pub if_none_match: Option<String>,
    /// Limits the wait for other members. Set it if the sender will not see their confirmation.
    pub member_timeout: Option<Duration>,
}

/// The response of an admin route's handler.
#[derive(Debug)]
#[non_exhaustive]
pub enum AdminResponse {
    /// A JSON body.
    Json(String),
    /// A JSON body with an `ETag`.
    Tagged {
        /// The entity tag, which changes whenever the body does.
        tag: String,
        /// The JSON body.
        text: String,
    },
    /// Status 304: the client already has the body with this entity tag.
    Unchanged(String),
    /// A stream of server-sent events.
    Events(mpsc::Receiver<ServerSentEvent>),
    /// A plain text body.
    Text(String),
    /// Status 503, with a text that names what is not ready yet.
    Unavailable(String),
    /// Status 400, with a one-line message (without a newline) about the invalid query string.
    BadRequest(String),
    /// Status 400 as problem JSON, for an invalid query parameter.
    BadParameter {
        /// The parameter's name, or `None` if a parameter is missing.
        name: Option<String>,
        /// The error message.
        detail: String,
    },
    /// An HTML page.
    Page(String),
    /// An HTML page with an error status.
    ErrorPage {
        /// The HTTP status.
        status: u16,
        /// The page.
        html: String,
    },
    /// An error of the API as problem JSON.
    Problem {
        /// The HTTP status.
        status: u16,
        /// The error message.
        detail: String,
    },
    /// An error as one line of plain text.
    ErrorText {
        /// The HTTP status.
        status: u16,
        /// The error message, without a newline.
        detail: String,
    },
    /// Status 429 with a line of text.
    TooManyRequests {
        /// The value of `Retry-After`.
        seconds: u64,
        /// The error message, without a newline.
        detail: String,
    },
    /// Status 303, which sends the browser to another page after a form was submitted.
    Redirect {
        /// The URL of the page, relative to that of the request.
        location: String,
        /// The value of a `Set-Cookie` header.
        cookie: Option<String>,
    },
    /// A file that the browser saves.
    Download {
        /// The media type.
        media_type: &'static str,
        /// The suggested name. Characters other than ASCII letters, digits, `.` and `-` become `_`.
        file_name: String,
        /// The content.
        body: Vec<u8>,
    },
    /// A static asset: its media type, then its content.
    Asset(&'static str, &'static [u8]),
}

/// One server-sent event for a streaming client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerSentEvent {
    /// The event type.
    pub kind: &'static str,
    /// The event ID, from which the client can resume after a disconnect.
    pub id: Option<u64>,
    /// The payload as JSON.
    pub data: String,
}

/// The type-erased async function inside a route handler.
type RouteHandlerFn =
    dyn Fn(AdminRequest) -> Pin<Box<dyn Future<Output = AdminResponse> + Send>> + Send + Sync;

impl AdminRoute {
    /// Returns this route for clients that have not logged in, too.
    #[must_use]
    pub fn for_visitors(self) -> Self {
        Self {
            access: RouteAccessLevel::Visitors,
            ..self
        }
    }

    /// Returns this route of the console with one request at a time, because each one needs memory in
    /// proportion to the server's data. A request that waits too long gets status 503.
    #[must_use]
    pub fn in_turn(self) -> Self {
        Self {
            turn: Some(Arc::new(Semaphore::new(1))),
            ..self
        }
    }

    /// Returns this route with another choice of named tokens.
    #[must_use]
    pub fn with_named_tokens(self, named_tokens: NamedTokenAccess) -> Self {
        Self {
            named_tokens,
            ..self
        }
    }
}

impl RouteMethod {
    /// Returns the name of the method, such as `GET`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }
}

impl RouteHandler {
    /// Creates a handler that passes the URL's query string, which may be empty, to `respond`.
    ///
    /// `respond` may await, which delays only its own connection. It must not block, because the
    /// handlers of the console share one thread, and all others another.
    pub fn new<F>(respond: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = AdminResponse> + Send + 'static,
    {
        Self::for_request(move |request| respond(request.query))
    }

    /// Creates a handler that passes the whole request to `respond`, which must not block.
    pub fn for_request<F>(respond: impl Fn(AdminRequest) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = AdminResponse> + Send + 'static,
    {
        Self {
            respond: Arc::new(move |request| Box::pin(respond(request))),
            upload_limit: None,
        }
    }

    /// Makes the handler take a file of at most `limit` bytes, which is the body of the request or
    /// the first file of a `multipart/form-data` body.
    #[must_use]
    pub fn with_upload(mut self, limit: usize) -> Self {
        self.upload_limit = Some(limit);
        self
    }

    /// Returns the response to a request.
    pub async fn respond(&self, request: AdminRequest) -> AdminResponse {
        (self.respond)(request).await
    }
}

impl fmt::Debug for RouteHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RouteHandler")
    }
}

impl AdminRequest {
    pub(crate) fn new(query: String, client: Option<IpAddr>, fields: &HeaderMap) -> Self {
        let field = |name| {
            let value = fields.get(name)?;
            value.to_str().ok().map(str::to_owned)
        };
        // A condition that is not text must fail instead of being ignored.
        let condition = |name| {
            fields
                .get_all(name)
                .into_iter()
                .map(|line| String::from_utf8_lossy(line.as_bytes()).into_owned())
                .reduce(|all, line| format!("{all}, {line}"))
        };
        Self {
            path: String::new(),
            query,
            body: String::new(),
            upload: None,
            identity: RequestIdentity::default(),
            client,
            is_proxied: PROXY_HEADERS.iter().any(|name| fields.contains_key(*name)),
            last_event: field(LAST_EVENT_ID),
            is_cross_origin: super::origin::is_cross_origin(fields),
            if_match: condition(IF_MATCH),
            if_none_match: condition(IF_NONE_MATCH),
            member_timeout: None,
        }
    }

    /// Returns whether the client's `If-None-Match` header matches `tag`.
    pub fn matches_etag(&self, tag: &str) -> bool {
        self.if_none_match
            .iter()
            .flat_map(|tags| tags.split(','))
            .any(|known| {
                let known = known.trim();
                let known = known.trim_prefix("W/");
                known == "*" || known.trim_matches('"') == tag
            })
    }
}

impl IntoResponse for AdminResponse {
    fn into_response(self) -> axum::response::Response {
        match self {
            Self::Json(text) => {
                let text = portolan_telemetry::escape::json(&text).into_owned();
                ([(CONTENT_TYPE, "application/json")], text).into_response()
            }
            Self::Tagged { tag, text } => {
                let fields = [
                    (CONTENT_TYPE, "application/json".to_owned()),
                    (ETAG, format!("\"{tag}\"")),
                ];
                (fields, portolan_telemetry::escape::json(&text).into_owned()).into_response()
            }
            Self::Unchanged(tag) => {
                let fields = [(ETAG, format!("\"{tag}\""))];
                (StatusCode::NOT_MODIFIED, fields).into_response()
            }
            // Event streams are opened by the caller, which has the connection's limiter.
            Self::Events(_) => StatusCode::SERVICE_UNAVAILABLE.into_response(),
            Self::Text(text) => text.into_response(),
            Self::Unavailable(text) => (StatusCode::SERVICE_UNAVAILABLE, text).into_response(),
            Self::BadRequest(message) => {
                (StatusCode::BAD_REQUEST, format!("{message}\n")).into_response()
            }
            Self::BadParameter { name, detail } => {
                problem(StatusCode::BAD_REQUEST, &detail, name.as_deref())
            }
            Self::Page(text) => {
                ([(CONTENT_TYPE, "text/html; charset=utf-8")], text).into_response()
            }
            Self::ErrorPage { status, html } => {
                (status_code(status), Self::Page(html)).into_response()
            }
            Self::Problem { status, detail } => problem(status_code(status), &detail, None),
            Self::ErrorText { status, detail } => {
                (status_code(status), format!("{detail}\n")).into_response()
            }
            Self::TooManyRequests { seconds, detail } => {
                let fields = [(RETRY_AFTER, seconds.to_string())];
                (StatusCode::TOO_MANY_REQUESTS, fields, format!("{detail}\n")).into_response()
            }
            Self::Redirect { location, cookie } => {
                let cookie = AppendHeaders(cookie.map(|cookie| (SET_COOKIE, cookie)));
                (StatusCode::SEE_OTHER, [(LOCATION, location)], cookie, ()).into_response()
            }
            Self::Download {
                media_type,
                file_name,
                body,
            } => {
                let is_unsafe = |it: char| !it.is_ascii_alphanumeric() && !matches!(it, '.' | '-');
                let name = file_name.replace(is_unsafe, "_");
                let fields = [
                    (CONTENT_TYPE, media_type.to_owned()),
                    (
                        CONTENT_DISPOSITION,
                        format!("attachment; filename=\"{name}\""),
                    ),
                ];
                (fields, body).into_response()
            }
            Self::Asset(kind, content) => ([(CONTENT_TYPE, kind)], content).into_response(),
        }
    }
}

fn status_code(status: u16) -> StatusCode {
    StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

/// Returns whether a path belongs to the API, which reports errors as JSON.
pub(crate) fn is_api(path: &str) -> bool {
    path.starts_with("/api/")
}

/// Builds a problem details response (RFC 9457).
pub(crate) fn problem(
    status: StatusCode,
    detail: &str,
    parameter: Option<&str>,
) -> axum::response::Response {
    let mut body = serde_json::json!({
        "type": "about:blank",
        "title": status.canonical_reason(),
        "status": status.as_u16(),
        "detail": detail,
    });
    if let (Some(parameter), Some(body)) = (parameter, body.as_object_mut()) {
        body.insert("parameter".to_owned(), parameter.into());
    }
    let kind = [(CONTENT_TYPE, "application/problem+json")];
    let text = portolan_telemetry::escape::json(&body.to_string()).into_owned();
    (status, kind, text).into_response()
}

/// The header with which a client resumes an event stream.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// The headers that indicate a proxied request.
const PROXY_HEADERS: [&str; 5] = [
    "forwarded",
    "via",
    "x-forwarded-for",
    "x-forwarded-host",
    "x-real-ip",
];

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn if_none_match_is_compared_with_the_etag() {
        for (tags, expected) in [
            ("\"a-1\"", true),
            ("W/\"b\", W/\"a-1\"", true),
            ("*", true),
            ("\"a-2\"", false),
            ("", false),
        ] {
            let fields = HeaderMap::from_iter([(IF_NONE_MATCH, HeaderValue::from_static(tags))]);
            let request = AdminRequest::new(String::new(), None, &fields);
            assert_eq!(request.matches_etag("a-1"), expected, "{tags}");
        }
        assert!(!AdminRequest::default().matches_etag("a-1"));
    }
}
