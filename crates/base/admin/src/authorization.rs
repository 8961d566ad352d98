//! The decision whether a request may use a route.

use axum::http::header::ORIGIN;
use axum::http::{HeaderMap, StatusCode};

use crate::access::{AdminAccessDenied, AdminAccessPolicy};
use crate::connection::AdminClientLocation;
use crate::identity::{ChangeAuthor, RequestIdentity};
use crate::named_token::NamedTokenAccess;
use crate::origin::is_cross_origin;
use crate::peer::AdminConnectionInfo;
use crate::route::{
    AdminRequest, AdminResponse, AdminRoute, PROXY_HEADERS, RouteAccessLevel, RouteMethod,
};

/// Checks a request against the access level of its route, and returns the sender's identity.
pub(crate) fn authorize(
    route: &AdminRoute,
    location: AdminClientLocation,
    info: AdminConnectionInfo,
    policy: &AdminAccessPolicy,
    fields: &HeaderMap,
) -> Result<RequestIdentity, AdminAccessDenied> {
    match route.access {
        RouteAccessLevel::Anyone => return Ok(RequestIdentity::default()),
        RouteAccessLevel::Owner if !info.is_owner() => return Err(not_the_owner()),
        _ => {}
    }
    let is_change = route.method != RouteMethod::Get && is_console_level(route.access);
    // This comes first, so that a foreign page cannot use up the client's attempts.
    if is_change && is_cross_origin(fields) {
        return Err(foreign_origin());
    }
    let identity = RequestIdentity::new(&policy.credentials, info, fields)?;
    check_named_token(route, &identity)?;
    let has_token = identity.is_read_only()
        || matches!(
            identity.author(),
            Some(ChangeAuthor::Token | ChangeAuthor::NamedToken(_))
        );
    match (has_token, route.access) {
        (_, RouteAccessLevel::Basic) => policy.authorize(info, fields)?,
        // A token grants access from any network.
        (true, _) | (_, RouteAccessLevel::Owner) => return Ok(identity),
        (_, RouteAccessLevel::Local) => return check_local(location, fields).map(|()| identity),
        _ => policy.authorize(info, fields)?,
    }
    match identity.author() {
        // A browser adds the cookie by itself, so the request must prove where it comes from.
        Some(ChangeAuthor::Login) if is_change && !fields.contains_key(ORIGIN) => {
            Err(foreign_origin())
        }
        None if route.access == RouteAccessLevel::Authorized => Err(match info.user {
            Some(_) => not_the_owner(),
            None => missing_token(),
        }),
        _ => Ok(identity),
    }
}

/// Checks the sender of a request that one route passes on to another. Its network, host name and
/// origin have been checked for the first route.
fn authorize_call(route: &AdminRoute, identity: &RequestIdentity) -> Result<(), AdminAccessDenied> {
    check_named_token(route, identity)?;
    match route.access {
        RouteAccessLevel::Owner | RouteAccessLevel::Local => Err(not_the_owner()),
        _ if identity.author().is_some() || identity.is_read_only() => Ok(()),
        _ => Err(missing_token()),
    }
}

fn check_named_token(
    route: &AdminRoute,
    identity: &RequestIdentity,
) -> Result<(), AdminAccessDenied> {
    let is_named = matches!(identity.author(), Some(ChangeAuthor::NamedToken(_)));
    let detail = match route.named_tokens {
        NamedTokenAccess::Refused if is_named || identity.is_read_only() => {
            "a named token cannot set the password, manage tokens or restore a backup: log in to \
             the console, or run the command on the server's host"
        }
        NamedTokenAccess::Full if identity.is_read_only() => {
            "this token is read-only, so it gets only the counts and the state of blocking"
        }
        _ => return Ok(()),
    };
    Err(AdminAccessDenied::new(StatusCode::FORBIDDEN, detail))
}

/// Returns whether routes with this access level are meant for browsers too.
pub(crate) fn is_console_level(access: RouteAccessLevel) -> bool {
    matches!(
        access,
        RouteAccessLevel::AllowedNetworks | RouteAccessLevel::Authorized | RouteAccessLevel::Basic
    )
}

/// Checks that a request comes directly from a program on this host.
fn check_local(location: AdminClientLocation, fields: &HeaderMap) -> Result<(), AdminAccessDenied> {
    let detail = if location == AdminClientLocation::Remote {
        "this request is allowed only from the server's own host"
    } else if fields.contains_key(ORIGIN) {
        // Browsers send `Origin` with requests from a page.
        "this request is not allowed from a web page"
    } else if PROXY_HEADERS.iter().any(|name| fields.contains_key(*name)) {
        // A proxy on this host may be forwarding a remote client.
        "this request is not allowed through a proxy"
    } else {
        return Ok(());
    };
    Err(AdminAccessDenied::new(StatusCode::FORBIDDEN, detail))
}

fn not_the_owner() -> AdminAccessDenied {
    let detail =
        "this request is allowed only for root and the server's user, over the server's socket";
    AdminAccessDenied::new(StatusCode::FORBIDDEN, detail)
}

fn foreign_origin() -> AdminAccessDenied {
    let detail = "this request is allowed only from the console's own pages, and its Origin \
                  header does not show that: a proxy must pass on the Host header or set \
                  X-Forwarded-Host";
    AdminAccessDenied::new(StatusCode::FORBIDDEN, detail)
}

fn missing_token() -> AdminAccessDenied {
    let detail = "this request needs a token: send one from 'portolan token add NAME', or that of \
                  the console's token_file, as 'Authorization: Bearer TOKEN', or run the command \
                  on the server's host";
    AdminAccessDenied::new(StatusCode::UNAUTHORIZED, detail)
}

impl AdminRoute {
    /// Responds to a request that another route has accepted, with the rights of its sender.
    pub async fn call(&self, request: AdminRequest) -> AdminResponse {
        match authorize_call(self, &request.identity) {
            Ok(()) => self.handler.respond(request).await,
            Err(refusal) => refusal.into(),
        }
    }
}
