//! Simple answers: one unsigned RRset or one unsigned denial, borrowed from the zone so that no
//! allocation is needed.

use portolan_proto::{Name, Rcode, RrsetRef, Rtype};

use crate::lookup::{negative_ttl, target_offset};
use crate::tree::NameSearchResult;
use crate::{Zone, key};

/// The result of [`ZoneMap::simple_answer`](crate::ZoneMap::simple_answer).
#[derive(Clone, Copy, Debug)]
pub enum SimpleZoneLookup<'z> {
    /// No zone contains the name.
    Outside,
    /// The name has records of the queried type.
    Found {
        /// The apex of the zone.
        apex: &'z Name,
        /// The records.
        set: RrsetRef<'z>,
        /// The NS records of the apex, if it has any.
        name_servers: Option<RrsetRef<'z>>,
    },
    /// The name does not exist or has no records of the queried type.
    Denied {
        /// The apex of the zone.
        apex: &'z Name,
        /// NXDOMAIN or NOERROR.
        rcode: Rcode,
        /// The SOA record of the zone.
        soa: RrsetRef<'z>,
        /// The TTL to send the SOA record with, in seconds.
        ttl: u32,
        /// Whether `fallthrough` may pass the query to the next stage.
        passes: bool,
    },
    /// The answer needs more than that, such as an alias, a referral, additional records or
    /// signatures.
    Complex,
}

impl Zone {
    /// Looks up a lower-case name in wire form, which must be within the zone. Returns `None` unless
    /// the answer is simple.
    #[inline]
    pub(crate) fn simple_answer(
        &self,
        qname: &[u8],
        qtype: Rtype,
        dnssec_ok: bool,
    ) -> Option<SimpleZoneLookup<'_>> {
        let apex = self.apex();
        let apex_node = self.tree().node(&[])?;
        let may_be_signed = match self.signer() {
            // Compact denials also change the response to a query without the DO bit.
            Some(signer) => dnssec_ok || signer.is_compact(),
            None => dnssec_ok && (apex_node.has(Rtype::RRSIG) || apex_node.has(Rtype::NSEC)),
        };
        if may_be_signed || matches!(qtype, Rtype::ANY | Rtype::RRSIG | Rtype::DS) {
            return None;
        }
        let key = key::encode(qname, apex.as_wire().len());
        if self.find_cut(&key, qtype).is_some() {
            return None;
        }
        let (rcode, passes) = match self.match_name(&key).found {
            NameSearchResult::Node(node) => match node.set(qtype) {
                Some(set) if target_offset(qtype).is_none() => {
                    return Some(SimpleZoneLookup::Found {
                        apex,
                        set,
                        name_servers: apex_node.set(Rtype::NS),
                    });
                }
                None if !node.has(Rtype::CNAME) => (Rcode::NOERROR, key.is_empty()),
                _ => return None,
            },
            NameSearchResult::EmptyNonTerminal => (Rcode::NOERROR, true),
            NameSearchResult::Missing(_) => (Rcode::NXDOMAIN, true),
        };
        let soa = apex_node.set(Rtype::SOA)?;
        Some(SimpleZoneLookup::Denied {
            apex,
            rcode,
            soa,
            ttl: negative_ttl(soa),
            passes,
        })
    }
}
