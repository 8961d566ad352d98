//! Parses and validates the query strings of API requests.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;

use portolan_clients::{ClientName, ClientPattern};
use portolan_proto::{Name, Rtype};
use portolan_zone::rtype_of;

use super::list::{ListPage, PageRequest};
use super::url::unescaped;
use crate::records::filter::RecordFilter;

/// An invalid or missing parameter in a query string.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlParameterError {
    /// The name of the offending parameter, or `None` if no given parameter is at fault.
    pub parameter: Option<String>,
    /// The error message for the client.
    pub detail: String,
    /// The error message for the user of a form, who does not know the names of its fields.
    pub sentence: String,
}

/// The parameters of an `explain` request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExplainQueryParams {
    pub(crate) name: Name,
    pub(crate) rtype: Rtype,
    /// The client to simulate, or `None` for the requester.
    pub(crate) client: Option<ExplainClientParam>,
    /// The listener as the user typed it, or `None` for the first listener.
    pub(crate) to: Option<String>,
    /// Whether to query the upstreams as well.
    pub(crate) resolve: bool,
}

/// The `client` parameter of an `explain` request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExplainClientParam {
    Address(IpAddr),
    Name(ClientName),
}

/// The default page size of a list.
pub const DEFAULT_LIMIT: usize = 100;

/// The maximum page size of a list.
pub(crate) const MAX_LIMIT: usize = 1_000;

/// The maximum length of a parameter value in octets: enough for the longest name with every octet
/// escaped.
const MAX_VALUE_LEN: usize = 1_100;

impl UrlParameterError {
    /// Creates the error for an invalid value of `parameter`, with a message that makes sense on
    /// its own, such as `choose at least one day`.
    pub fn new(parameter: &str, message: impl Into<String>) -> Self {
        let (parameter, sentence) = (format!("{parameter:.48}"), message.into());
        Self {
            detail: format!("{parameter}: {sentence}"),
            parameter: Some(parameter),
            sentence,
        }
    }

    /// Creates an error whose message has `parameter` as its subject, such as `is missing`.
    pub fn predicate(parameter: &str, predicate: impl Display) -> Self {
        Self {
            sentence: format!("{parameter:.48} {predicate}"),
            ..Self::new(parameter, predicate.to_string())
        }
    }

    /// Creates an error for which no single parameter is at fault.
    pub fn general(message: impl Into<String>) -> Self {
        let detail = message.into();
        Self {
            parameter: None,
            sentence: detail.clone(),
            detail,
        }
    }
}

/// Rejects any parameter, for endpoints that accept none.
pub fn expect_none(query: &str) -> Result<(), UrlParameterError> {
    for_each_parameter(query, &[], |_, _| Ok(()))
}

/// Parses the pagination parameters `limit` and `after`.
pub(crate) fn pagination(query: &str) -> Result<PageRequest, UrlParameterError> {
    let mut page = PageRequest {
        after: None,
        limit: DEFAULT_LIMIT,
    };
    for_each_parameter(query, &["limit", "after"], |key, value| {
        match key {
            "limit" => page.limit = limit(&value)?,
            _ => page.after = Some(value),
        }
        Ok(())
    })?;
    Ok(page)
}

/// Parses the `only` parameter, which selects event kinds. The default is all kinds that anyone
/// may read.
pub(crate) fn event_kinds(
    query: &str,
    of_plugins: &[&'static str],
) -> Result<BTreeSet<&'static str>, UrlParameterError> {
    let public = ["status", "change"];
    let (mut kinds, all) = (BTreeSet::from(public), [&public, of_plugins].concat());
    for_each_parameter(query, &["only"], |_, value| {
        let named = value.split(',').map(|name| {
            let known = all.iter().find(|kind| **kind == name).copied();
            known.ok_or_else(|| format!("{name:?} is not one of {}", all.join(", ")))
        });
        kinds = named.collect::<Result<_, _>>()?;
        Ok(())
    })?;
    Ok(kinds)
}

/// Returns the error for an `after` cursor whose item no longer exists.
pub(crate) fn stale_cursor() -> UrlParameterError {
    UrlParameterError::new(
        "after",
        "this item no longer exists; omit the parameter to start again",
    )
}

/// Parses the filter of a `records` request.
pub(crate) fn record_filter(query: &str) -> Result<RecordFilter, UrlParameterError> {
    let mut filter = RecordFilter {
        limit: DEFAULT_LIMIT,
        ..RecordFilter::default()
    };
    let known = ["q", "type", "host", "state", "limit", "after"];
    for_each_parameter(query, &known, |key, value| {
        match key {
            "q" => filter.text = Some(value.to_lowercase()).filter(|text| !text.is_empty()),
            "type" if value.is_empty() => {}
            "type" => filter.rtype = Some(rtype(&value)?.to_string()),
            "host" => filter.host = Some(value).filter(|host| !host.is_empty()),
            "state" if ["", "served", "hidden"].contains(&&*value) => {
                filter.state = Some(value).filter(|state| !state.is_empty());
            }
            "state" => return Err(format!("{value:?} is neither served nor hidden")),
            "limit" => filter.limit = limit(&value)?,
            _ => filter.after = Some(value.parse().map_err(|error| format!("{error}"))?),
        }
        Ok(())
    })?;
    Ok(filter)
}

/// Parses the parameters of an `explain` request.
pub(crate) fn explain_params(query: &str) -> Result<ExplainQueryParams, UrlParameterError> {
    let (mut target, mut kind, mut client, mut to, mut resolve) = (None, None, None, None, false);
    let known = ["name", "type", "client", "to", "resolve"];
    for_each_parameter(query, &known, |key, value| {
        match key {
            "name" => target = Some(name(&value)?),
            "type" if value.is_empty() => {}
            "type" => kind = Some(rtype(&value)?),
            "client" if value.is_empty() => {}
            "client" => client = Some(explain_client(&value)?),
            "to" => to = Some(value).filter(|to| !to.is_empty()),
            _ => {
                let wrong = |_| format!("{value:?} is neither true nor false");
                resolve = value.parse().map_err(wrong)?;
            }
        }
        Ok(())
    })?;
    let (name, default_type) =
        target.ok_or_else(|| UrlParameterError::general("the name is missing; add name=NAME"))?;
    Ok(ExplainQueryParams {
        name,
        rtype: kind.unwrap_or(default_type),
        client,
        to,
        resolve,
    })
}

fn explain_client(text: &str) -> Result<ExplainClientParam, String> {
    if let Ok(address) = text.parse() {
        return Ok(ExplainClientParam::Address(address));
    }
    let is_name = matches!(text.parse(), Ok(ClientPattern::Name(_)));
    let name = ClientName::parse(text).filter(|_| is_name);
    name.map(ExplainClientParam::Name)
        .ok_or_else(|| format!("{text:?} is not an IP address or a client name"))
}

/// Parses a name and returns it with its default query type. An IP address yields its reverse name,
/// and a URL yields its host.
pub fn name(text: &str) -> Result<(Name, Rtype), String> {
    let text = text.trim();
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    let host = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    if let Ok(address) = bare.parse::<IpAddr>() {
        return Ok((Name::reverse(address), Rtype::PTR));
    }
    let host = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|octet| octet.is_ascii_digit()) => name,
        _ => host,
    };
    let name = Name::from_ascii_or_idn(host).map_err(|error| error.to_string())?;
    Ok((name, Rtype::A))
}

/// Parses a page size between 1 and `MAX_LIMIT`.
pub fn limit(text: &str) -> Result<usize, String> {
    let limit = text.parse().ok();
    let limit = limit.filter(|limit| (1..=MAX_LIMIT).contains(limit));
    limit.ok_or_else(|| format!("{text:?} is not a number from 1 to {MAX_LIMIT}"))
}

/// Parses a record type.
pub fn rtype(text: &str) -> Result<Rtype, String> {
    rtype_of(text).ok_or_else(|| format!("{text:?} is not a record type, such as A or TYPE65"))
}

/// Decodes each parameter and passes it to `visit`, which may reject it with a message. Fails on a
/// parameter that is repeated or not in `known`.
pub fn for_each_parameter(
    query: &str,
    known: &[&str],
    mut visit: impl FnMut(&str, String) -> Result<(), String>,
) -> Result<(), UrlParameterError> {
    let mut seen: Vec<&str> = Vec::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        let Some(key) = known.iter().find(|known| **known == key) else {
            return Err(match known {
                [] => UrlParameterError::new(key, "this endpoint takes no parameters"),
                _ => {
                    UrlParameterError::predicate(key, format!("is not one of {}", known.join(", ")))
                }
            });
        };
        if seen.contains(key) {
            return Err(UrlParameterError::predicate(key, "is given twice"));
        }
        seen.push(key);
        // HTML forms encode a space as `+`.
        let value = unescaped(&value.replace('+', " "));
        let value = value.filter(|value| value.len() <= MAX_VALUE_LEN);
        let value = value.ok_or_else(|| UrlParameterError::predicate(key, "cannot be read"))?;
        visit(key, value).map_err(|detail| UrlParameterError::new(key, detail))?;
    }
    Ok(())
}

/// Returns the page of `items` that a query string selects. Each item must have a unique `key`.
pub fn paginated<T>(
    query: &str,
    items: Vec<T>,
    key: impl Fn(&T) -> String,
) -> Result<ListPage<T>, UrlParameterError> {
    ListPage::paginate(items, &pagination(query)?, key).ok_or_else(stale_cursor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_be_an_address_or_a_url() {
        for (text, expected, rtype) in [
            ("app.example.org", "app.example.org.", Rtype::A),
            (
                "https%3A%2F%2Fapp.example.org%3A8443%2Fx%3Fy",
                "app.example.org.",
                Rtype::A,
            ),
            ("app.example.org:80", "app.example.org.", Rtype::A),
            ("192.0.2.10", "10.2.0.192.in-addr.arpa.", Rtype::PTR),
            ("b%C3%BCcher.example", "xn--bcher-kva.example.", Rtype::A),
        ] {
            let params = explain_params(&format!("name={text}")).unwrap();
            assert_eq!((&*params.name.to_string(), params.rtype), (expected, rtype));
        }
        let all =
            explain_params("name=a&type=aaaa&client=192.0.2.7&to=%3A54&resolve=true").unwrap();
        assert_eq!(all.rtype, Rtype::AAAA);
        let client = ExplainClientParam::Address([192, 0, 2, 7].into());
        assert_eq!(all.client, Some(client));
        assert_eq!((all.to.as_deref(), all.resolve), (Some(":54"), true));
    }

    #[test]
    fn errors_name_the_invalid_parameter() {
        for (query, parameter, detail) in [
            ("", None, "the name is missing; add name=NAME"),
            (
                "name=a&type=NOPE",
                Some("type"),
                "type: \"NOPE\" is not a record type, such as A or TYPE65",
            ),
            ("name=a&name=b", Some("name"), "name: is given twice"),
            (
                "name=a&client=192.0.2.300",
                Some("client"),
                "client: \"192.0.2.300\" is not an IP address or a client name",
            ),
            (
                "nam=a",
                Some("nam"),
                "nam: is not one of name, type, client, to, resolve",
            ),
            ("name=%zz", Some("name"), "name: cannot be read"),
        ] {
            let error = explain_params(query).unwrap_err();
            assert_eq!(
                (error.parameter.as_deref(), &*error.detail),
                (parameter, detail)
            );
        }
        let detail = |query| record_filter(query).unwrap_err().detail;
        assert_eq!(
            detail("limit=0"),
            "limit: \"0\" is not a number from 1 to 1000"
        );
        assert!(detail("limit=1001").ends_with("from 1 to 1000"));
        assert_eq!(
            detail("state=x"),
            "state: \"x\" is neither served nor hidden"
        );
        assert_eq!(
            event_kinds("only=status,news", &["query"])
                .unwrap_err()
                .detail,
            "only: \"news\" is not one of status, change, query"
        );
        assert_eq!(
            expect_none("a=1").unwrap_err().detail,
            "a: this endpoint takes no parameters"
        );
    }

    #[test]
    fn empty_form_fields_match_everything() {
        let filter = record_filter("q=&type=&host=&state=").unwrap();
        let everything = RecordFilter {
            limit: DEFAULT_LIMIT,
            ..RecordFilter::default()
        };
        assert_eq!(filter, everything);
    }
}
