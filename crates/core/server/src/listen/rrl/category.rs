//! Decides which responses are similar enough to share an account.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use portolan_proto::{Message, Name, Rcode, Rtype, Section};

use super::setup::RateLimits;

/// The kinds of response that each have their own rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RrlResponseCategory {
    Answer,
    NoData,
    NxDomain,
    Referral,
    Error,
}

/// The part of a response that identifies its rate-limit account, together with the client's
/// network and the category.
#[derive(Debug, Hash)]
pub(super) enum RateLimitKey<'a> {
    Zone(Option<&'a Name>),
    Question(Name, u16),
    /// A digest of the data in the answer section.
    Data(u64),
}

impl RrlResponseCategory {
    pub(super) fn from_response(response: &Message) -> Self {
        let first = response.records().next().map(|it| (it.section, it.rtype));
        match (response.rcode(), first) {
            (Rcode::NXDOMAIN, _) => Self::NxDomain,
            (Rcode::NOERROR, Some((Section::Answer, _))) => Self::Answer,
            (Rcode::NOERROR, Some((Section::Authority, Rtype::NS))) => Self::Referral,
            (Rcode::NOERROR, _) => Self::NoData,
            _ => Self::Error,
        }
    }

    pub(super) fn rate(self, limits: &RateLimits) -> Option<Duration> {
        match self {
            Self::Answer => limits.responses,
            Self::NoData => limits.nodata.unwrap_or(limits.responses),
            Self::NxDomain => limits.nxdomains.unwrap_or(limits.responses),
            Self::Referral => limits.referrals.unwrap_or(limits.responses),
            Self::Error => limits.errors.unwrap_or(limits.responses),
        }
    }

    /// Returns the keys of the rate-limit accounts that a response is charged to.
    ///
    /// Random names must not each get an allowance. So negative responses and referrals are charged
    /// by zone, and an answer by its data as well as by its question: all names below a wildcard
    /// have the same data, whichever directive or upstream the wildcard comes from.
    pub(super) fn keys<'a>(
        self,
        response: Option<&Message>,
        zone: Option<&'a Name>,
    ) -> impl Iterator<Item = RateLimitKey<'a>> {
        let keys = match (self, response) {
            (Self::Answer, Some(response)) => {
                let question = response
                    .question()
                    .map(|(name, qtype, _)| RateLimitKey::Question(name.to_name(), qtype.0));
                [question, Some(RateLimitKey::Data(digest(response)))]
            }
            (Self::Error, _) => [Some(RateLimitKey::Zone(None)), None],
            _ => [Some(RateLimitKey::Zone(zone)), None],
        };
        keys.into_iter().flatten()
    }
}

/// Hashes the answer section, ignoring record order, owner names, and the data of RRSIG, NSEC and
/// CNAME records, which can depend on the query name.
fn digest(response: &Message) -> u64 {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    response
        .records()
        .filter(|record| record.section == Section::Answer)
        .map(|record| {
            // The data of an alias or of an NSEC record can be made from the query name.
            let varies = matches!(record.rtype, Rtype::RRSIG | Rtype::NSEC | Rtype::CNAME);
            let data = if varies {
                None
            } else {
                record.expanded_rdata()
            };
            hasher.hash_one((record.rtype.0, data.map(|it| it.to_ascii_lowercase())))
        })
        .fold(0, u64::wrapping_add)
}
