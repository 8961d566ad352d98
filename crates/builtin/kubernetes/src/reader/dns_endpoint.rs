//! The records of a DNSEndpoint.

use std::slice;

use portolan_proto::{Name, Rtype};

use super::{MAX_NAMES, ObjectRecordBuilder};
use crate::object::DnsEndpointRecord;
use crate::outcome::SkippedNameReason;
use crate::records::{ZoneRecord, rdata};

impl ObjectRecordBuilder<'_> {
    /// Adds the records of a DNSEndpoint.
    pub(super) fn dns_endpoint(&mut self, records: &[DnsEndpointRecord]) {
        let ttl = self.template.ttl;
        let proxied = self.template.proxied;
        let annotated = self.template.provider_specific.take();
        for record in records {
            let Some(name) = self.name(&record.name).filter(|it| self.config.covers(it)) else {
                continue;
            };
            self.endpoint = Some(name.clone());
            self.template.ttl = ttl;
            self.set_ttl(record.ttl.unwrap_or(0));
            self.template.proxied = self.proxied(&record.properties).or(proxied);
            self.template.provider_specific.clone_from(&annotated);
            if self.config.publish_only {
                for (name, value) in record.properties.iter() {
                    self.set_property(name, value);
                }
            }
            self.record(&name, record);
            self.endpoint = None;
        }
    }

    /// Adds one RRset.
    fn record(&mut self, name: &Name, record: &DnsEndpointRecord) {
        let message = match record.rtype.parse() {
            Ok(Rtype::A | Rtype::AAAA | Rtype::CNAME) => {
                return self.add_with_targets(slice::from_ref(name), &[], &record.targets);
            }
            _ if self.config.publish_only => {
                "is not published: only A, AAAA and CNAME records are published"
            }
            Ok(Rtype::NS) if self.config.zones.contains(name) || name.is_wildcard() => {
                "is not allowed at the zone apex or at a wildcard"
            }
            Ok(rtype @ (Rtype::TXT | Rtype::MX | Rtype::SRV | Rtype::NS)) => {
                if self
                    .config
                    .zones
                    .iter()
                    .any(|zone| !zone.is_root() && name.is_within(zone))
                {
                    return self.zone_records(name, rtype, &record.targets);
                }
                "needs a zone: add the zone's name after k8s_gateway"
            }
            _ => "is not one of the types A, AAAA, CNAME, TXT, MX, SRV and NS",
        };
        self.reject_value(SkippedNameReason::BadTarget, &record.rtype, message);
    }

    /// Adds records that are served from a zone rather than from the record table, such as TXT and
    /// MX.
    fn zone_records(&mut self, name: &Name, rtype: Rtype, targets: &[Box<str>]) {
        for text in targets {
            match rdata(rtype, text) {
                Some(_) if self.outcome.records.len() >= MAX_NAMES => return self.too_many(),
                Some(rdata) => self.outcome.records.push(ZoneRecord {
                    owner: name.clone(),
                    rtype,
                    rdata,
                    ttl: self.template.ttl.unwrap_or_default(),
                }),
                None => self.reject_value(
                    SkippedNameReason::BadTarget,
                    text,
                    &format!("is not a valid value for type {rtype}"),
                ),
            }
        }
    }
}
