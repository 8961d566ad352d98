//! The `minimal` directive: removes records that the client did not request.

use portolan_proto::Message;
use portolan_proto::Rcode;
use portolan_proto::Rtype;
use portolan_proto::Section;

use crate::DnsRequest;
use crate::ResponseFilter;

/// A response filter that removes the authority and additional sections from responses that have an
/// answer. Negative responses and referrals need those sections and are left unchanged.
#[derive(Clone, Copy, Debug)]
pub struct MinimalResponseFilter;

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
    use portolan_proto::Class;
    use portolan_proto::DecodedReply;
    use portolan_proto::Flags;
    use portolan_proto::Query;
    use portolan_proto::ReplyRecord;
    use portolan_proto::Rtype;

    use super::*;
    use crate::Transport;
    use crate::testing::name;
    use crate::testing::query;
    use crate::testing::received;

    /// Filters a response with one record in each of `sections`, and returns the sections of the
    /// remaining records.
    fn remaining_sections(rcode: Rcode, sections: &[Section]) -> Vec<Section> {
        let octets = query("a.test", Rtype::A);
        let received = received(&octets, Transport::Udp);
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
        MinimalResponseFilter.finish(&received.request(&query), &mut message);
        let read = Message::parse(message.wire().to_vec()).unwrap();
        read.records().map(|record| record.section).collect()
    }

    #[test]
    fn only_a_response_with_an_answer_loses_its_other_sections() {
        use Section::Additional;
        use Section::Answer;
        use Section::Authority;
        let all = [Answer, Answer, Authority, Additional];
        assert_eq!(remaining_sections(Rcode::NOERROR, &all), [Answer, Answer]);
        assert_eq!(remaining_sections(Rcode::NXDOMAIN, &all), all);
        let referral = [Authority, Additional];
        assert_eq!(remaining_sections(Rcode::NOERROR, &referral), referral);
    }
}
