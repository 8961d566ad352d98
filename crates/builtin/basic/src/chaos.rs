//! The `chaos` directive: the server's answers to queries of class CH, such as `version.bind`.

use std::sync::Arc;

use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, TomlArgumentFallback};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::{Class, DecodedReply, Flags, Name, Rcode, ReplyRecord, Rtype, Section};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult, host_name};

use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("chaos [VERSION] [AUTHORS...]")
    .arguments(&[
        ArgumentSyntax::word("version").or(TomlArgumentFallback::Default("")),
        ArgumentSyntax::words("authors"),
    ]);

/// The version and authors that the `chaos` directive reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChaosSettings {
    /// The version string to report, or `None` for the real version.
    pub version: Option<String>,
    /// The author names to report.
    pub authors: Vec<String>,
}

pub(crate) fn note(_: &ChaosSettings) -> String {
    "answers CHAOS class queries such as version.bind".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<ChaosSettings>> {
    let directive = scope.last(written)?;
    let mut words = ArgumentCursor::arguments(scope.plugin, directive);
    let version = words.take().map(|token| token.text.clone());
    let authors = words.rest().iter().map(|token| token.text.clone());
    scope.ignore_properties(directive);
    let chaos = ChaosSettings {
        version: version.filter(|version| !version.is_empty()),
        authors: authors.collect(),
    };
    Some(Located::new(chaos, &directive.name.position))
}

pub(crate) fn install(
    chaos: &Located<ChaosSettings>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    let version = chaos.version.as_deref().unwrap_or(VERSION);
    let stage = ChaosStage::new(version, &chaos.authors, &host_name());
    handlers.early_stages.push(Arc::new(stage));
    Ok(())
}

const VERSION: &str = concat!("Portolan-", env!("CARGO_PKG_VERSION"));

/// A stage that answers CH TXT queries for names such as `version.bind` and `id.server` (RFC 4892).
#[derive(Debug)]
struct ChaosStage {
    /// The supported names, each with its TXT strings.
    texts: Vec<(Name, Vec<String>)>,
}

impl ChaosStage {
    /// Creates a stage that reports the given version, authors and host name.
    fn new(version: &str, authors: &[String], host: &str) -> Self {
        let texts = [
            ("version.bind", vec![version.to_owned()]),
            ("version.server", vec![version.to_owned()]),
            ("authors.bind", authors.to_vec()),
            ("hostname.bind", vec![host.to_owned()]),
            ("id.server", vec![host.to_owned()]),
        ];
        Self {
            texts: texts
                .into_iter()
                .filter_map(|(name, texts)| Some((name.parse().ok()?, texts)))
                .collect(),
        }
    }
}

impl QueryStage for ChaosStage {
    fn plugin(&self) -> &'static str {
        "chaos"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        request.query.qclass == Class::CH
    }

    fn serves_chaos_class(&self) -> bool {
        true
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        if query.qclass != Class::CH || query.qtype != Rtype::TXT {
            return QueryStageResult::Next;
        }
        let qname = query.qname.to_name();
        let Some((_, texts)) = self.texts.iter().find(|(name, _)| *name == qname) else {
            return QueryStageResult::Next;
        };
        let records = texts.iter().map(|text| ReplyRecord {
            section: Section::Answer,
            owner: qname.clone(),
            rtype: Rtype::TXT,
            class: Class::CH,
            ttl: 0,
            rdata: character_strings(text),
        });
        let reply = DecodedReply {
            rcode: Rcode::NOERROR,
            flags: Flags::default(),
            records: records.collect(),
        };
        QueryStageResult::Reply(reply, None)
    }
}

/// Encodes `text` as TXT RDATA, in strings of at most 255 octets (RFC 1035 §3.3.14).
fn character_strings(text: &str) -> Vec<u8> {
    if text.is_empty() {
        return vec![0];
    }
    text.as_bytes()
        .chunks(u8::MAX.into())
        .flat_map(|string| [&[u8::try_from(string.len()).unwrap_or(u8::MAX)], string].concat())
        .collect()
}

#[cfg(test)]
mod tests {
    use portolan_proto::Query;

    use super::*;
    use crate::testing::{query_with, request};

    /// Returns the RDATA of the answers to a query, or `None` if the stage passes the query on.
    fn query_chaos(name: &str, qtype: Rtype, class: Class) -> Option<Vec<Vec<u8>>> {
        let authors = ["a".repeat(300), "b".to_owned()];
        let chaos = ChaosStage::new("v1", &authors, "nas");
        let octets = query_with(name, qtype, class, &[]);
        let query = Query::read(&octets).unwrap();
        match chaos.answer(&request(&query)) {
            QueryStageResult::Reply(reply, None) => {
                Some(reply.records.into_iter().map(|r| r.rdata).collect())
            }
            QueryStageResult::Next => None,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_its_own_names_are_answered_and_only_in_class_ch() {
        let text = |text: &[u8]| Some(vec![text.to_vec()]);
        assert_eq!(
            query_chaos("VERSION.bind", Rtype::TXT, Class::CH),
            text(b"\x02v1")
        );
        assert_eq!(
            query_chaos("id.server", Rtype::TXT, Class::CH),
            text(b"\x03nas")
        );
        assert_eq!(query_chaos("version.bind", Rtype::TXT, Class::IN), None);
        assert_eq!(query_chaos("version.bind", Rtype::A, Class::CH), None);
        assert_eq!(query_chaos("other.bind", Rtype::TXT, Class::CH), None);
    }

    #[test]
    fn a_long_text_is_several_strings_of_one_record() {
        let records = query_chaos("authors.bind", Rtype::TXT, Class::CH).unwrap();
        let [long, short] = &records[..] else {
            panic!("{records:?}");
        };
        assert_eq!((long.len(), long[0], long[256]), (302, 255, 45));
        assert_eq!(short, b"\x01b");
    }
}
