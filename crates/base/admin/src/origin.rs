//! Recognizes requests that a page of another site has caused.

use axum::http::HeaderMap;

/// Returns whether a request comes from a browser and has no header that proves it is same-origin.
///
/// Browsers send `Sec-Fetch-Site` only over HTTPS and to localhost. Over plain HTTP, a foreign page
/// can suppress `Referer`, so there a request without a matching `Referer` counts as cross-origin.
pub(crate) fn is_cross_origin(fields: &HeaderMap) -> bool {
    let field = |name: &str| fields.get(name).map(|it| it.to_str().unwrap_or_default());
    if let Some(site) = field("sec-fetch-site") {
        return !matches!(site, "same-origin" | "none");
    }
    let Some(source) = field("origin").or_else(|| field("referer")) else {
        // Every browser names this engine, and a page cannot change the field.
        return field("user-agent").is_some_and(|agent| agent.contains("Gecko"));
    };
    let authority = source.split('/').nth(2).unwrap_or_default();
    let mut hosts = ["host", "x-forwarded-host"].into_iter().filter_map(field);
    !hosts.any(|host| host.eq_ignore_ascii_case(authority))
}
