//! Parses the query strings of requests about the query log.

use std::str::FromStr;

use portolan_admin::error::UrlParameterError;
use portolan_admin::fields::{Fields, Parsed, Switch};
use portolan_clients::{ClientPattern, ClientPatternError};
use portolan_console::parameters;
use portolan_console::parameters::{Limit, PageParameters, RecordType};
use portolan_inspection::clients::selection::name_of_label;
use portolan_runtime::clock::unix_time;
use schemars::JsonSchema;
use serde::Deserialize;

use super::range::RangeParameters;
use super::text::without_final_dot;
use crate::{HistoryFilter, HistorySearch, MAX_SEARCH_TEXT, RecordedOutcome, SearchCursor};

#[derive(Deserialize, JsonSchema)]
pub(super) struct FilterParameters {
    /// A part of the name, in Unicode or as A-labels, or a URL, which stands for its host.
    #[schemars(extend("maxLength" = MAX_SEARCH_TEXT))]
    q: Option<String>,
    /// The whole name.
    name: Option<String>,
    /// The outcome.
    #[schemars(extend("enum" = RecordedOutcome::ALL))]
    outcome: Option<Parsed<RecordedOutcome>>,
    /// The query type.
    #[serde(rename = "type")]
    rtype: Option<Parsed<RecordType>>,
    /// Whether `since` counts whole hours, of which the last has only begun, as the statistics do.
    whole_hours: Option<Switch>,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ClientParameter {
    /// A name with optional `*` or as it was typed, an address, a range or a MAC address.
    client: Option<Parsed<ClientWord>>,
}

/// A pattern, or the name of a device as a person has typed it.
pub(super) struct ClientWord(pub(super) ClientPattern);

impl FromStr for ClientWord {
    type Err = ClientPatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.parse()
            .or_else(|error| name_of_label(text).ok_or(error)?.as_str().parse())
            .map(Self)
    }
}

#[derive(Deserialize, JsonSchema)]
struct TopParameters {
    limit: Option<Parsed<Limit>>,
    #[serde(default)]
    by: TopField,
}

/// The field whose most frequent values are requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum TopField {
    #[default]
    Name,
    Client,
}

/// The parameters that select entries.
pub(crate) const FILTER_PARAMETERS: [&str; 10] = [
    "q",
    "name",
    "client",
    "outcome",
    "type",
    "since",
    "from",
    "to",
    "zone",
    "whole_hours",
];

/// The default length of a list of the most frequent values.
pub(super) const DEFAULT_TOP_LIMIT: usize = 20;

/// Parses the filters and the page of a list. The parameters in `ignored` are accepted too.
pub(crate) fn list_search(
    query: &str,
    ignored: &[&str],
) -> Result<HistorySearch, UrlParameterError> {
    let mut fields = Fields::parse(query)?;
    for name in ignored {
        fields.set(name, "");
    }
    let filter = take_filter(&mut fields)?;
    let page: PageParameters<Parsed<SearchCursor>> = fields.finish()?;
    Ok(HistorySearch {
        filter,
        limit: page.limit(),
        after: page.after.unwrap_or_default().0,
        ..HistorySearch::default()
    })
}

/// Parses the filters, the length and the field of a list of the most frequent values.
pub(super) fn top_search(query: &str) -> Result<(TopField, HistorySearch), UrlParameterError> {
    let mut fields = Fields::parse(query)?;
    let filter = take_filter(&mut fields)?;
    let TopParameters { limit, by } = fields.finish()?;
    let search = HistorySearch {
        filter,
        limit: limit.map_or(DEFAULT_TOP_LIMIT, |Parsed(Limit(limit))| limit),
        ..HistorySearch::default()
    };
    Ok((by, search))
}

/// Parses the client whose entries are removed. An empty value is an error rather than all clients.
pub(super) fn cleared_client(query: &str) -> Result<Option<ClientPattern>, UrlParameterError> {
    let ClientParameter { client } = Fields::parse_verbatim(query)?.finish()?;
    Ok(client.map(|Parsed(ClientWord(client))| client))
}

fn take_filter(fields: &mut Fields) -> Result<HistoryFilter, UrlParameterError> {
    let FilterParameters {
        q,
        name,
        outcome,
        rtype,
        whole_hours,
    } = fields.take()?;
    let ClientParameter { client } = fields.take()?;
    let q = q.map(search_text);
    if q.as_ref().is_some_and(|text| text.len() > MAX_SEARCH_TEXT) {
        let predicate = format!("is longer than {MAX_SEARCH_TEXT} bytes");
        return Err(UrlParameterError::predicate("q", predicate));
    }
    let [since, until] = fields.take::<RangeParameters>()?.ages(unix_time())?;
    Ok(HistoryFilter {
        text: q,
        name,
        client: client.map(|Parsed(ClientWord(client))| client),
        outcome: outcome.map(|Parsed(outcome)| outcome),
        rtype: rtype.map(|Parsed(RecordType(rtype))| rtype.0),
        since,
        until,
        has_whole_hours: whole_hours.is_some_and(|Switch(is_on)| is_on),
        skips_offline: false,
    })
}

/// Replaces a URL with its host, because people paste them from the browser.
fn search_text(text: String) -> String {
    parameters::url_host(&text).map_or(text, |host| without_final_dot(&host).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_selected_by_its_label_but_not_by_a_mistyped_address() {
        let client = |word| Some(cleared_client(&format!("client={word}")).ok()??.to_string());
        assert_eq!(client("Zoës iPad").as_deref(), Some("zoes-ipad"));
        assert_eq!(client("kids-*").as_deref(), Some("kids-*"));
        for word in ["", " ", "192.0.2.300", "192.0.2.0/33", "02:00:00:00:07"] {
            assert_eq!(client(word), None, "{word}");
        }
    }

    #[test]
    fn a_url_is_searched_for_by_its_host() {
        for (text, expected) in [
            ("https://shop.example.org:8443/cart", "shop.example.org"),
            ("192.0.2.1", "192.0.2.1"),
            (".example.", ".example."),
        ] {
            let search = list_search(&format!("q={text}"), &[]).unwrap();
            assert_eq!(search.filter.text.as_deref(), Some(expected));
        }
    }
}
