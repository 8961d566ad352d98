//! Routes that are handed in: this crate serves them and does not know what they
//! are about.

use std::fmt;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use axum::http::header::{CONTENT_TYPE, ETAG, HeaderName, IF_NONE_MATCH};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use tokio::sync::mpsc;

use super::EndpointKind;

/// A path, who may ask for it, and what answers there.
#[derive(Clone, Debug)]
pub struct AdminRoute {
    /// What an endpoint has to serve for the path to be found there.
    pub serves: EndpointKind,
    /// The path. It may have several routes, one for each method.
    pub path: &'static str,
    /// The method that it takes.
    pub method: RouteMethod,
    /// Who may ask.
    pub access: RouteAccess,
    /// What whoever comes with another method is told beside status 405. At most
    /// one route of a path has this.
    pub method_hint: Option<&'static str>,
    /// What answers.
    pub handler: RouteHandler,
}

/// How a path is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteMethod {
    /// To be told something. HEAD is taken as well: the same without a body.
    Get,
    /// That something be done.
    Post,
}

/// Who may ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RouteAccess {
    /// Whoever reaches the endpoint.
    Anyone,
    /// Whoever is in a network with this host, and calls it by a name that it has: see
    /// [`Readers`](super::Readers).
    AllowedNetworks,
    /// Programs on this host. A page in a browser is refused there too: it may ask
    /// without anybody's wish.
    Local,
    /// Root, and the user that the server runs as, over its socket.
    Owner,
}

/// Makes the responses of a route.
#[derive(Clone)]
pub struct RouteHandler(Arc<HandlerFn>);

/// What a request says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AdminRequest {
    /// The query of the URL; empty if there is none.
    pub query: String,
    /// Address of the client; none if it came over a socket of this host.
    pub client: Option<IpAddr>,
    /// The id of the event that the client heard last, if it was there before.
    pub last_event: Option<String>,
    /// Whether a page of another site may have made the browser send this request.
    pub is_cross_origin: bool,
    /// Tags of the answers that the client has (RFC 9110 §13.1.2).
    tags: Option<String>,
}

/// What a request gets.
#[derive(Debug)]
#[non_exhaustive]
pub enum AdminResponse {
    /// A JSON text.
    Json(String),
    /// The same with a tag, which is another one once the text is.
    Tagged {
        /// The tag.
        tag: String,
        /// The text.
        text: String,
    },
    /// That the client has the text with this tag.
    Unchanged(String),
    /// Events as they come.
    Events(mpsc::Receiver<StreamEvent>),
    /// A text.
    Text(String),
    /// What is not ready yet, as a text.
    Unavailable(String),
    /// What is wrong with the query of the URL, in a line without its end.
    BadRequest(String),
    /// What is wrong with a parameter of the query, for programs.
    BadParameter {
        /// Its name; none if one is missing.
        name: Option<String>,
        /// What is wrong.
        detail: String,
    },
    /// A page.
    Page(String),
    /// A part of a page, and its media type.
    Asset(&'static str, &'static str),
}

/// Something that has happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamEvent {
    /// What kind of thing.
    pub kind: &'static str,
    /// Tells the client where to go on if the line breaks.
    pub id: Option<u64>,
    /// What there is to tell, in JSON.
    pub data: String,
}

/// Makes the response to a request.
type HandlerFn =
    dyn Fn(AdminRequest) -> Pin<Box<dyn Future<Output = AdminResponse> + Send>> + Send + Sync;

// === impl Handler ===

impl RouteHandler {
    /// A handler that gives the query of the URL to `respond`; the query is empty if
    /// the URL has none.
    ///
    /// The response may wait, and holds up only its own connection. It must not
    /// block: all endpoints share one thread.
    pub fn new<F>(respond: impl Fn(String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = AdminResponse> + Send + 'static,
    {
        Self::for_request(move |request| respond(request.query))
    }

    /// The same for one that wants to know more of the request.
    pub fn for_request<F>(respond: impl Fn(AdminRequest) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = AdminResponse> + Send + 'static,
    {
        Self(Arc::new(move |request| Box::pin(respond(request))))
    }

    /// The response to a request.
    pub(super) async fn respond(&self, request: AdminRequest) -> AdminResponse {
        (self.0)(request).await
    }
}

impl fmt::Debug for RouteHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handler")
    }
}

// === impl Request ===

impl AdminRequest {
    /// What a client asks for with these fields.
    pub(super) fn new(query: String, client: Option<IpAddr>, fields: &HeaderMap) -> Self {
        let field = |name| {
            let value = fields.get(name)?;
            value.to_str().ok().map(str::to_owned)
        };
        Self {
            query,
            client,
            last_event: field(LAST_EVENT_ID),
            is_cross_origin: super::origin::is_cross_origin(fields),
            tags: field(IF_NONE_MATCH),
        }
    }

    /// Whether the client has the answer with a tag.
    pub fn matches_etag(&self, tag: &str) -> bool {
        let mut tags = self.tags.iter().flat_map(|tags| tags.split(','));
        tags.any(|known| {
            let known = known.trim();
            let known = known.strip_prefix("W/").unwrap_or(known);
            known == "*" || known.trim_matches('"') == tag
        })
    }
}

// === impl Response ===

impl IntoResponse for AdminResponse {
    fn into_response(self) -> axum::response::Response {
        match self {
            Self::Json(text) => {
                let text = crate::escape::json(&text).into_owned();
                ([(CONTENT_TYPE, "application/json")], text).into_response()
            }
            Self::Tagged { tag, text } => {
                let fields = [
                    (CONTENT_TYPE, "application/json".to_owned()),
                    (ETAG, format!("\"{tag}\"")),
                ];
                (fields, crate::escape::json(&text).into_owned()).into_response()
            }
            Self::Unchanged(tag) => {
                let fields = [(ETAG, format!("\"{tag}\""))];
                (StatusCode::NOT_MODIFIED, fields).into_response()
            }
            // Whoever has the connection opens a stream of them.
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
            Self::Asset(kind, text) => ([(CONTENT_TYPE, kind)], text).into_response(),
        }
    }
}

/// Whether a path is for programs, which are told in JSON what is wrong.
pub(super) fn is_api(path: &str) -> bool {
    path.starts_with("/api/")
}

/// What is wrong with a request, for programs (RFC 9457).
pub(super) fn problem(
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
    let text = crate::escape::json(&body.to_string()).into_owned();
    (status, kind, text).into_response()
}

/// The field of a client that listened before.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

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
