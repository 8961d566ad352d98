//! Checks the aliases and addresses in a response.

use std::net::IpAddr;

use portolan_proto::{MAX_NAME, Message, Name, Record, Rtype, Section, is_private};

use super::records::addresses;
use super::{ClientFilter, FilterDirective, RuleVerdict, StrongestRules};
use crate::subject::CheckedName;

/// The reason why a response is blocked.
pub enum AnswerFinding<'a> {
    /// A rule blocks this CNAME target.
    Alias(Name, RuleVerdict<'a>),
    /// A rule blocks this address.
    Address(IpAddr, RuleVerdict<'a>),
    /// A private address, which the directive's `rebind_protection` rejects.
    Rebinding(IpAddr, &'a FilterDirective),
    /// The unspecified address, with which an upstream blocks a name.
    FilteringUpstream(IpAddr, &'a FilterDirective),
}

impl<'a> ClientFilter<'a> {
    /// Checks the response for `name`.
    #[inline]
    pub fn check_answer(
        &self,
        name: &CheckedName<'_>,
        response: &Message,
    ) -> Option<AnswerFinding<'a>> {
        // Clients take the addresses of an SVCB target from the additional section (RFC 9460 §4.1).
        let last = match name.rtype {
            Rtype::SVCB | Rtype::HTTPS => Section::Additional,
            _ => Section::Answer,
        };
        let mut listed = None;
        let mut private = None;
        for record in response.records().take_while(|it| it.section <= last) {
            if record.rtype == Rtype::CNAME && listed.is_none() {
                listed = self.check_alias(name, &record);
            }
            for address in addresses(record.rtype, record.rdata()) {
                if listed.is_none() && self.has_address_rules() {
                    let rule = self.blocking_in_answer(name, &self.check_address(address));
                    listed = rule.map(|rule| AnswerFinding::Address(address, rule));
                }
                if private.is_none() && (is_private(address) || address.is_unspecified()) {
                    private = Some(address);
                }
            }
        }
        if listed.is_some() {
            return listed;
        }

        let rebinding = self.check_rebinding(name, private?)?;
        if response.is_from_zone_upstream() {
            return None;
        }
        Some(rebinding)
    }

    /// Returns the rule among `found` that blocks a part of the answer, unless the queried name is allowed.
    #[inline]
    fn blocking_in_answer(
        &self,
        name: &CheckedName<'_>,
        found: &StrongestRules<'a>,
    ) -> Option<RuleVerdict<'a>> {
        let rule = found.blocking(self.pause.is_some())?;
        // The rules for the queried name are searched again only if they can make a difference.
        if self.check_name(name).lifts(found) {
            return None;
        }
        Some(rule)
    }

    fn check_alias(
        &self,
        name: &CheckedName<'_>,
        record: &Record<'_>,
    ) -> Option<AnswerFinding<'a>> {
        let mut buffer = [0; MAX_NAME];
        let target = record.rdata_name_into(&mut buffer)?;
        let rule = self.blocking_in_answer(
            name,
            &self.check_target(&CheckedName::new(target, Rtype::CNAME)),
        )?;
        Some(AnswerFinding::Alias(Name::from_wire(target).ok()?, rule))
    }

    /// Only the queried name can be exempt, because anyone can create an alias of an exempt name.
    fn check_rebinding(
        &self,
        name: &CheckedName<'_>,
        address: IpAddr,
    ) -> Option<AnswerFinding<'a>> {
        let mut protecting = None;
        for directive in self.directives() {
            if let Some(exemptions) = &directive.rebind_exemptions {
                if exemptions.enclosing(name.wire()).next().is_some() {
                    return None;
                }
                protecting.get_or_insert(directive);
            }
        }
        Some(if address.is_unspecified() {
            AnswerFinding::FilteringUpstream(address, protecting?)
        } else {
            AnswerFinding::Rebinding(address, protecting?)
        })
    }
}
