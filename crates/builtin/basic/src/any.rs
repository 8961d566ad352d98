//! The `any` directive: answers queries of type ANY with one small record.

use std::sync::Arc;

use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_proto::{Class, DecodedReply, Flags, Rcode, ReplyRecord, Rtype, Section};
use portolan_server::{DnsRequest, QueryStage, QueryStageResult};

use crate::install::{DirectiveInstallContext, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("any");

pub(crate) fn note((): &()) -> String {
    "answers queries of type ANY with one small record".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    for directive in written {
        scope.warn_of_arguments(directive);
        scope.ignore_properties(directive);
    }
    let first = written.first()?;
    Some(Located::new((), &first.name.position))
}

pub(crate) fn install(
    _: &Located<()>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    handlers.early_stages.push(Arc::new(MinimalAnyStage));
    Ok(())
}

/// A stage that answers every query of type ANY with one small HINFO record (RFC 8482 §4.2).
#[derive(Clone, Copy, Debug)]
struct MinimalAnyStage;

impl QueryStage for MinimalAnyStage {
    fn plugin(&self) -> &'static str {
        "any"
    }

    fn may_answer(&self, request: &DnsRequest<'_>) -> bool {
        request.query.qtype == Rtype::ANY
    }

    fn answer(&self, request: &DnsRequest<'_>) -> QueryStageResult {
        let query = request.query;
        if query.qtype != Rtype::ANY || query.qclass != Class::IN {
            return QueryStageResult::Next;
        }
        let reply = DecodedReply {
            rcode: Rcode::NOERROR,
            flags: Flags::default(),
            records: vec![ReplyRecord {
                section: Section::Answer,
                owner: query.qname.to_name(),
                rtype: Rtype::HINFO,
                class: Class::IN,
                ttl: 8482,
                rdata: b"\x0dANY obsoleted\x0cSee RFC 8482".to_vec(),
            }],
        };
        QueryStageResult::Reply(reply, None)
    }
}
