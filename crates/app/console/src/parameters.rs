//! Parses and validates the query strings of API requests.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::str::FromStr;

use portolan_admin::error::UrlParameterError;
use portolan_admin::fields;
use portolan_admin::fields::{Fields, Parsed};
use portolan_household::record::CustomRrset;
use portolan_inspection::explain::query::{ExplainClientParam, ExplainQueryParams};
use portolan_inspection::items::RecordState;
use portolan_inspection::list::PageRequest;
use portolan_inspection::records::filter::RecordFilter;
use portolan_inspection::{ListPage, ListPager};
use portolan_proto::{Name, Rtype};
use portolan_zone::rtype_of;
use schemars::JsonSchema;
use serde::Deserialize;
use url::Url;

/// The parameters that select a page of a list, whose cursor is a `C`. They are described by
/// [`crate::Operation::paginated`].
#[derive(Debug, Deserialize, JsonSchema)]
pub struct PageParameters<C> {
    limit: Option<Parsed<Limit>>,
    /// The value of `next` from the previous page.
    pub after: Option<C>,
}

/// A page size between 1 and `MAX_LIMIT`.
#[derive(Clone, Copy, Debug)]
pub struct Limit(pub usize);

/// A record type, with an error message that gives examples.
#[derive(Clone, Copy, Debug)]
pub struct RecordType(pub Rtype);

/// The word for a type in the list of records.
#[derive(Clone, Debug)]
struct ListedType(String);

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ExplainParameters {
    /// A name, an address or a URL.
    name: String,
    /// The type.
    #[serde(rename = "type")]
    #[schemars(extend("default" = "A"))]
    rtype: Option<Parsed<RecordType>>,
    /// The address of the client to simulate, or its name for an authorized request.
    client: Option<Parsed<ExplainClientParam>>,
    /// The listener that receives the query.
    to: Option<String>,
    /// Whether to query the upstreams.
    #[serde(default)]
    resolve: bool,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct RecordParameters {
    /// A part of the name, the value or the owner.
    q: Option<String>,
    /// The type.
    #[serde(rename = "type")]
    rtype: Option<Parsed<ListedType>>,
    /// The host of the owner.
    host: Option<String>,
    /// `served` or `hidden`.
    #[schemars(extend("enum" = ["served", "hidden"]))]
    state: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct EventParameters {
    /// Kinds of events, with commas between them.
    only: Option<String>,
}

/// The default page size of a list.
pub const DEFAULT_LIMIT: usize = 100;

/// The maximum page size of a list.
pub(crate) const MAX_LIMIT: usize = 1_000;

impl<C> PageParameters<C> {
    /// Returns the requested page size, or the default.
    pub fn limit(&self) -> usize {
        self.limit
            .map_or(DEFAULT_LIMIT, |Parsed(Limit(limit))| limit)
    }

    /// Returns whether the request has either parameter.
    pub(crate) fn is_given(&self) -> bool {
        self.limit.is_some() || self.after.is_some()
    }
}

impl From<PageParameters<String>> for PageRequest {
    fn from(page: PageParameters<String>) -> Self {
        Self {
            limit: page.limit(),
            after: page.after,
        }
    }
}

/// Parses the pagination parameters `limit` and `after`.
pub fn pagination(query: &str) -> Result<PageRequest, UrlParameterError> {
    // A cursor is the key of an item, which may end in white space.
    let page: PageParameters<String> = Fields::parse_verbatim(query)?.finish()?;
    Ok(page.into())
}

/// Parses the `only` parameter, which selects event kinds. The default is all kinds that anyone
/// may read.
pub(crate) fn event_kinds(
    query: &str,
    of_plugins: &[&'static str],
) -> Result<BTreeSet<&'static str>, UrlParameterError> {
    let public = ["status", "change"];
    let Some(only) = fields::read::<EventParameters>(query)?.only else {
        return Ok(public.into());
    };
    let all = [&public, of_plugins].concat();
    only.split(',')
        .map(|name| {
            let known = all.iter().find(|kind| **kind == name).copied();
            known.ok_or_else(|| {
                UrlParameterError::new("only", format!("{name:?} is not one of {}", all.join(", ")))
            })
        })
        .collect()
}

/// Returns the error for an `after` cursor whose item no longer exists.
pub fn stale_cursor() -> UrlParameterError {
    UrlParameterError::new(
        "after",
        "this item no longer exists; omit the parameter to start again",
    )
}

/// Parses the filter of a `records` request.
pub(crate) fn record_filter(query: &str) -> Result<RecordFilter, UrlParameterError> {
    let mut fields = Fields::parse(query)?;
    let RecordParameters {
        q,
        rtype,
        host,
        state,
    } = fields.take()?;
    let page: PageParameters<Parsed<Name>> = fields.finish()?;
    let state = match state.as_deref() {
        None => None,
        Some("served") => Some(RecordState::Served),
        Some("hidden") => Some(RecordState::Hidden),
        Some(state) => {
            let message = format!("{state:?} is neither served nor hidden");
            return Err(UrlParameterError::new("state", message));
        }
    };
    Ok(RecordFilter {
        has_links: false,
        text: q.map(|text| text.to_lowercase()),
        rtype: rtype.map(|Parsed(ListedType(word))| word),
        host,
        state,
        is_forward_only: false,
        limit: page.limit(),
        after: page.after.map(|Parsed(name)| name),
    })
}

/// Parses the parameters of an `explain` request.
pub(crate) fn explain_params(query: &str) -> Result<ExplainQueryParams, UrlParameterError> {
    let given: ExplainParameters = fields::read(query)?;
    let (name, usual_type) =
        name(&given.name).map_err(|error| UrlParameterError::new("name", error))?;
    Ok(ExplainQueryParams {
        name,
        rtype: given
            .rtype
            .map_or(usual_type, |Parsed(RecordType(rtype))| rtype),
        client: given.client.map(|Parsed(client)| client),
        to: given.to,
        resolve: given.resolve,
    })
}

/// Parses a name and returns it with its default query type. An IP address yields its reverse name,
/// and a URL yields its host.
pub fn name(text: &str) -> Result<(Name, Rtype), String> {
    let text = text.trim();
    let from_url = url_host(text);
    let rest = from_url.as_deref().unwrap_or(text);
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

/// Returns the host of a text that is a URL.
pub fn url_host(text: &str) -> Option<String> {
    Some(Url::parse(text).ok()?.host_str()?.to_owned())
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse()
            .ok()
            .filter(|limit| (1..=MAX_LIMIT).contains(limit))
            .map(Self)
            .ok_or_else(|| format!("{text:?} is not a number from 1 to {MAX_LIMIT}"))
    }
}

impl FromStr for ListedType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.eq_ignore_ascii_case(CustomRrset::PUBLIC_WORD) {
            return Ok(Self(CustomRrset::PUBLIC_WORD.to_owned()));
        }
        let RecordType(rtype) = text.parse()?;
        Ok(Self(rtype.to_string()))
    }
}

impl FromStr for RecordType {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        rtype_of(text)
            .map(Self)
            .ok_or_else(|| format!("{text:?} is not a record type, such as A or TYPE65"))
    }
}

/// Returns the page of `items` that a query string selects. Each item must have a unique `key`.
pub fn paginated<T>(
    query: &str,
    items: Vec<T>,
    key: impl Fn(&T) -> String,
) -> Result<ListPage<T>, UrlParameterError> {
    ListPage::paginate(items, &pagination(query)?, key).ok_or_else(stale_cursor)
}

/// Like [`paginated`], for a list that can be long. `all` makes it, unless `pager` still has it.
pub fn paginated_by<T: Send + 'static>(
    pager: &ListPager<T>,
    query: &str,
    all: impl FnOnce() -> Vec<T>,
    key: impl Fn(&T) -> String,
) -> Result<ListPage<T>, UrlParameterError> {
    pager
        .page("", &pagination(query)?, all, key)
        .ok_or_else(stale_cursor)
}

/// The parameters of a request for the list of clients.
pub(crate) struct ClientListParams {
    /// The lower-case text to find in the name, an address or the MAC address.
    pub(crate) text: String,
    pub(crate) page: PageRequest,
}

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ClientSearch {
    /// Text to find in the name, an address or the MAC address.
    q: Option<String>,
}

impl ClientListParams {
    pub(crate) fn read(mut fields: Fields) -> Result<Self, UrlParameterError> {
        let text = fields.take::<ClientSearch>()?.q.unwrap_or_default();
        Ok(Self {
            text: text.to_lowercase(),
            page: fields.finish::<PageParameters<String>>()?.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use portolan_admin::fields::expect_none;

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
            ("", Some("name"), "name: is missing"),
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
                "nam: is not one of name, client, resolve, to, type",
            ),
            ("name=%ff", Some("name"), "name: cannot be read"),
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
