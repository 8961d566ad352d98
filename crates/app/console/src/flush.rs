//! `/cache/flush`: removes cache entries before their TTL expires, on all members.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use portolan_admin::fields::{Fields, Parsed};
use portolan_admin::handler::json;
use portolan_admin::url::escaped;
use portolan_forward::{CacheFlushSelector, ResponseCache};
use portolan_members::{MEMBER_TRAVEL_TIME, unreached_members};
use portolan_proto::Name;
use portolan_state::MemberRequests;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::parameters::RecordType;

/// The path of the flush endpoint.
pub(crate) const FLUSH_PATH: &str = "/cache/flush";

/// The topic of a request to other members. Its body is the query string, and its reply is the number
/// of removed entries.
const TOPIC: &str = "flush/1";

/// The maximum number of names that are invalidated individually. Above it, the whole zone is
/// flushed.
const MAX_INDIVIDUAL_NAMES: usize = 8;

/// A shared view of the response caches of the active configuration.
#[derive(Clone, Debug, Default)]
pub struct ActiveCaches(Arc<ArcSwap<Vec<Arc<ResponseCache>>>>);

/// The JSON response to a flush request.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "Flushed")]
pub struct CacheFlushReport {
    name: String,
    /// The record type, or `None` for all types.
    #[serde(rename = "type")]
    qtype: Option<String>,
    /// Whether subdomains were flushed too.
    below: bool,
    /// The number of entries removed.
    pub flushed: usize,
    /// The number of entries that each other member has removed, by its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub members: BTreeMap<String, usize>,
    /// Sentences about the members that the request has not reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct FlushParameters {
    name: Option<Parsed<Name>>,
    #[serde(rename = "type")]
    qtype: Option<Parsed<RecordType>>,
    #[serde(default)]
    below: bool,
}

impl ActiveCaches {
    /// Flushes these caches whenever another member asks for it.
    pub fn answer_members(&self, requests: &MemberRequests) {
        let caches = self.clone();
        requests.register(TOPIC, move |request| {
            let caches = caches.clone();
            async move {
                let report = tokio::task::spawn_blocking(move || {
                    caches.flush(&String::from_utf8_lossy(&request.body))
                })
                .await
                .map_err(|error| error.to_string())??;
                Ok(json(&report.flushed).into_bytes())
            }
        });
    }

    /// Removes the entries that a query string selects, here and on the other members.
    pub(crate) async fn flush_everywhere(
        &self,
        requests: &MemberRequests,
        query: &str,
    ) -> Result<CacheFlushReport, String> {
        let report = self.flush(query)?;
        let outcome = requests
            .send(TOPIC, query.as_bytes(), MEMBER_TRAVEL_TIME)
            .await;
        Ok(CacheFlushReport {
            members: outcome
                .replies
                .into_iter()
                .filter_map(|reply| {
                    Some((reply.member.name, serde_json::from_slice(&reply.body).ok()?))
                })
                .collect(),
            warning: unreached_members(&outcome.failures),
            ..report
        })
    }

    /// Replaces the set of active caches.
    pub fn replace(&self, caches: Vec<Arc<ResponseCache>>) {
        self.0.store(Arc::new(caches));
    }

    /// Removes `names` from all caches, or the whole `zone` if there are more than
    /// `MAX_INDIVIDUAL_NAMES`.
    pub fn invalidate(&self, zone: &Name, names: &[&Name]) {
        let is_many = names.len() > MAX_INDIVIDUAL_NAMES;
        let names = if is_many { &[zone] } else { names };
        for name in names {
            let names = CacheFlushSelector {
                name: (*name).clone(),
                qtype: None,
                below: is_many,
            };
            for cache in &**self.0.load() {
                cache.flush(&names);
            }
        }
    }

    /// Removes the entries that a query string selects. Fails if that is invalid.
    fn flush(&self, query: &str) -> Result<CacheFlushReport, String> {
        let names = read(query)?;
        let caches = self.0.load();
        let flushed = caches.iter().map(|cache| cache.flush(&names)).sum();
        tracing::info!(
            plugin = "cache",
            entries = flushed,
            "names are flushed from the cache"
        );
        Ok(CacheFlushReport {
            name: names.name.to_string(),
            qtype: names.qtype.map(|qtype| qtype.to_string()),
            below: names.below,
            flushed,
            members: BTreeMap::new(),
            warning: None,
        })
    }
}

/// Builds the path and query string of a flush request.
///
/// # Errors
///
/// Fails if the server would reject the name or the type.
pub fn flush_path(name: &str, qtype: Option<&str>, below: bool) -> Result<String, String> {
    let mut query = format!("name={}", escaped(name));
    if let Some(qtype) = qtype {
        query.push_str("&type=");
        query.push_str(&escaped(qtype));
    }
    if below {
        query.push_str("&below=true");
    }
    read(&query)?;
    Ok(format!("{FLUSH_PATH}?{query}"))
}

/// Parses `name=NAME[&type=TYPE][&below=true|false]`.
fn read(query: &str) -> Result<CacheFlushSelector, String> {
    let FlushParameters { name, qtype, below } = Fields::parse_verbatim(query)
        .and_then(Fields::finish)
        .map_err(|error| error.detail)?;
    let missing = "the name is missing: pass name=NAME, or name=. with below=true for all names";
    Ok(CacheFlushSelector {
        name: name.ok_or(missing)?.0,
        qtype: qtype.map(|Parsed(RecordType(qtype))| qtype),
        below,
    })
}

#[cfg(test)]
mod tests {
    use portolan_proto::Rtype;

    use super::*;

    #[test]
    fn a_query_string_selects_the_entries_to_flush() {
        for (query, name, qtype, below) in [
            ("name=example.org", "example.org.", None, false),
            (
                "name=Example.org.&type=aaaa",
                "Example.org.",
                Some(Rtype::AAAA),
                false,
            ),
            (
                "below=true&type=TYPE65280&name=.",
                ".",
                Some(Rtype(65280)),
                true,
            ),
            ("name=%61.example&below=false", "a.example.", None, false),
        ] {
            let names = read(query).unwrap();
            let name: Name = name.parse().unwrap();
            assert_eq!(names, CacheFlushSelector { name, qtype, below }, "{query}");
        }
    }

    #[test]
    fn an_invalid_query_string_is_rejected() {
        for (query, message) in [
            ("", "the name is missing"),
            ("below=true", "the name is missing"),
            ("name=", "name: "),
            ("name=a..b", "name: "),
            ("name=%ff", "name: cannot be read"),
            ("name=a&name=b", "name: is given twice"),
            ("name=a&type=NOPE", "type: \"NOPE\" is not a record type"),
            ("name=a&below=1", "below: "),
            ("name=a&bellow=true", "bellow: is not one of"),
        ] {
            let error = read(query).unwrap_err();
            assert!(error.contains(message), "{query}: {error}");
        }
    }

    #[test]
    fn command_line_arguments_round_trip_through_the_path() {
        for name in [
            "example.org",
            "*.example.org",
            "a\\&b.example",
            "b\u{fc}cher.example",
        ] {
            let path = flush_path(name, Some("A"), true).unwrap();
            assert!(path.is_ascii() && !path.contains(' '), "{path}");
            let names = read(path.strip_prefix("/cache/flush?").unwrap()).unwrap();
            assert_eq!(names.name, name.parse().unwrap(), "{name}");
            assert_eq!((names.qtype, names.below), (Some(Rtype::A), true));
        }
        assert!(flush_path("a..b", None, false).is_err());
        assert!(flush_path("a", Some("NOPE"), false).is_err());
    }

    #[test]
    fn the_report_serializes_with_these_fields() {
        assert_eq!(
            json(&ActiveCaches::default().flush("name=a").unwrap()),
            r#"{"name":"a.","type":null,"below":false,"flushed":0}"#
        );
    }
}
