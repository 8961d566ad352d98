//! The `minimal` directive: removes unrequested records from responses.

use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::values::read_flag;
use portolan_proto::{Message, Rcode, Rtype, Section};
use portolan_server::{DnsRequest, ResponseFilter};

use crate::install::{DirectiveInstallContext, ResponseFilterPhase, ServerBlockHandlers};

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("minimal");

pub(crate) fn note((): &()) -> String {
    "leaves the authority and additional sections out of answers".to_owned()
}

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<()>> {
    read_flag(scope, written)
}

pub(crate) fn install(
    _: &Located<()>,
    _: &DirectiveInstallContext<'_>,
    handlers: &mut ServerBlockHandlers,
) -> anyhow::Result<()> {
    handlers.add_response_filter(ResponseFilterPhase::Trim, MinimalResponseFilter);
    Ok(())
}

/// A response filter that removes the authority and additional sections from responses that have an
/// answer. Negative responses and referrals need those sections and are left unchanged.
#[derive(Clone, Copy, Debug)]
struct MinimalResponseFilter;

impl ResponseFilter for MinimalResponseFilter {
    fn finish(&self, request: &DnsRequest<'_>, response: &mut Message) {
        let mut records = response.records();
        let has_answer = records.any(|record| record.section == Section::Answer);
        drop(records);
        // RFC 4035 §3.1.3.3: an answer from a wildcard does not validate without its NSEC or
        // NSEC3 record.
        let has_proof = request.query.dnssec_ok()
            && response.records().any(|record| {
                record.section == Section::Authority
                    && matches!(record.rtype, Rtype::NSEC | Rtype::NSEC3)
            });
        if has_answer && !has_proof && response.rcode() == Rcode::NOERROR {
            response.keep_answers();
        }
    }
}

#[cfg(test)]
mod tests {
    use portolan_proto::{Class, DecodedReply, Flags, Query, ReplyRecord};

    use super::*;
    use crate::testing::{name, query, request};

    /// Filters a response with one record in each of `sections`, and returns the sections of the
    /// remaining records.
    fn remaining_sections(rcode: Rcode, sections: &[Section]) -> Vec<Section> {
        let octets = query("a.test", Rtype::A);
        let query = Query::read(&octets).unwrap();
        let records = sections.iter().map(|section| ReplyRecord {
            section: *section,
            owner: name("b.a.test"),
            rtype: Rtype::A,
            class: Class::IN,
            ttl: 5,
            rdata: vec![192, 0, 2, 1],
        });
        let reply = DecodedReply {
            rcode,
            flags: Flags::default(),
            records: records.collect(),
        };
        let mut message = reply.to_message(query.question).unwrap();
        MinimalResponseFilter.finish(&request(&query), &mut message);
        let read = Message::parse(message.wire().to_vec()).unwrap();
        read.records().map(|record| record.section).collect()
    }

    #[test]
    fn only_a_response_with_an_answer_loses_its_other_sections() {
        use Section::{Additional, Answer, Authority};
        let all = [Answer, Answer, Authority, Additional];
        assert_eq!(remaining_sections(Rcode::NOERROR, &all), [Answer, Answer]);
        assert_eq!(remaining_sections(Rcode::NXDOMAIN, &all), all);
        let referral = [Authority, Additional];
        assert_eq!(remaining_sections(Rcode::NOERROR, &referral), referral);
    }
}
