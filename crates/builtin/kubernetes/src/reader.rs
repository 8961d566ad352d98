//! Derives the names of one object, as CoreDNS's `k8s_gateway` does or, with `publish_only`, as
//! external-dns does.

mod dns_endpoint;
mod names;
mod provider_specific;
mod route;
mod select;
mod service;
mod targets;

use std::sync::Arc;

use portolan_proto::{Name, Rtype};
use portolan_table::{DesiredRecord, MAX_VALUES, PublishPrecedence, RecordPriority};
use portolan_targets::PublicAddresses;

use self::targets::ResolvedDnsTargets;
use crate::directive::K8sGateway;
use crate::object::{KeyValuePairs, KubeObject, ObjectSet, ObjectSpec};
use crate::outcome::{ObjectDnsRecords, SkippedNameReason, SkippedNamesReport};

/// The state for deriving the names and records of one Kubernetes object.
struct ObjectRecordBuilder<'a> {
    object: &'a KubeObject,
    /// All objects that this one may refer to.
    objects: &'a ObjectSet,
    config: &'a K8sGateway,
    /// The public addresses of this host.
    public: PublicAddresses,
    /// The TTL and options for the names that are added next.
    template: DesiredRecord,
    /// The name of the DNSEndpoint record being read, to which errors are attributed.
    endpoint: Option<Name>,
    /// The names and records derived from the object so far.
    outcome: ObjectDnsRecords,
}

/// The maximum number of names per object.
pub(crate) const MAX_NAMES: usize = 1_000;

/// The maximum number of explanations of skipped names or values per object and reason.
const MAX_OMISSIONS: usize = 8;

/// The maximum number of publisher names that one annotation may list.
const MAX_PUBLISHERS: usize = 16;

/// The maximum number of characters of an invalid value that a message quotes.
const MAX_QUOTED: usize = 80;

/// The annotations of external-dns for Cloudflare that publishers do not support.
const IGNORED_ANNOTATIONS: [&str; 4] = [
    "cloudflare-record-comment",
    "cloudflare-tags",
    "cloudflare-custom-hostname",
    "cloudflare-region-key",
];

/// Derives the names, records and omissions of `object`, resolving its references in `objects`.
pub(crate) fn read(
    object: &KubeObject,
    objects: &ObjectSet,
    config: &K8sGateway,
    public: PublicAddresses,
) -> ObjectDnsRecords {
    if !config.kinds().contains(&object.key.kind) {
        return ObjectDnsRecords::default();
    }
    let template = DesiredRecord {
        name: Name::root(),
        data: Vec::new(),
        ttl: Some(config.ttl),
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        priority: RecordPriority::Active,
        precedence: if config.publish_only {
            PublishPrecedence::Labelled
        } else {
            PublishPrecedence::Explicit
        },
    };
    let mut reader = ObjectRecordBuilder {
        object,
        objects,
        config,
        public,
        template,
        endpoint: None,
        outcome: ObjectDnsRecords::default(),
    };
    reader.options();
    reader.by_kind();
    if let Some(why) = select::exclusion_reason(object, config) {
        reader.deselect(why);
    }
    reader.name_server();
    reader.finish()
}

impl ObjectRecordBuilder<'_> {
    /// Reads the annotations that apply to all names of the object.
    fn options(&mut self) {
        let annotations = &self.object.annotations;
        match annotations.get("portolan.publish").map(str::trim) {
            Some(text) if text.eq_ignore_ascii_case("false") => self.outcome.is_withheld = true,
            Some(text) if !text.eq_ignore_ascii_case("true") => {
                self.template.publishers = portolan_text::words(text)
                    .take(MAX_PUBLISHERS)
                    .map(Arc::from)
                    .collect();
            }
            _ => {}
        }
        if !self.config.publish_only {
            return;
        }
        self.template.proxied = self.proxied(annotations);
        self.read_webhook_annotations();
        self.outcome.ignored_annotations = IGNORED_ANNOTATIONS
            .into_iter()
            .filter(|key| annotations.external(self.config, key).is_some())
            .collect();
        if let Some(text) = annotations.external(self.config, "ttl") {
            let seconds = text
                .parse()
                .ok()
                .or_else(|| Some(humantime::parse_duration(text).ok()?.as_secs()));
            match seconds {
                Some(seconds) => self.set_ttl(seconds),
                None => self.reject_value(
                    SkippedNameReason::BadTarget,
                    text,
                    "is not a TTL such as 300 or 10m",
                ),
            }
        }
    }

    /// Returns the `cloudflare-proxied` setting from annotations or properties, if it is present
    /// and valid.
    fn proxied(&mut self, pairs: &KeyValuePairs) -> Option<bool> {
        let text = pairs.external(self.config, "cloudflare-proxied")?;
        let proxied = text.to_ascii_lowercase().parse().ok();
        if proxied.is_none() {
            self.reject_value(
                SkippedNameReason::BadTarget,
                text,
                "is neither true nor false",
            );
        }
        proxied
    }

    /// Sets the TTL for the names that are added next, unless it is 0.
    fn set_ttl(&mut self, seconds: u64) {
        // RFC 2181 §8: a TTL has 31 bits.
        match i32::try_from(seconds) {
            Ok(0) => {}
            Ok(seconds) => self.template.ttl = Some(seconds.cast_unsigned()),
            Err(_) => self.reject_value(
                SkippedNameReason::BadTarget,
                &seconds.to_string(),
                "is too long for a TTL",
            ),
        }
    }

    /// Adds the object's names according to the rules for its kind.
    fn by_kind(&mut self) {
        let object = self.object;
        let (names, status) = match &object.spec {
            ObjectSpec::Ingress => (
                self.hosts("ingress-hostname-source").unwrap_or_default(),
                &object.status,
            ),
            ObjectSpec::Listeners(..) => (self.annotated("hostname"), &object.status),
            ObjectSpec::Node(_, external) if self.config.external_nodes => {
                (self.node_names(), external)
            }
            ObjectSpec::Node(internal, _) => (self.node_names(), internal),
            ObjectSpec::Service(service) => return self.service(service),
            ObjectSpec::Route(parents) => return self.route(parents),
            ObjectSpec::Records(records) => return self.dns_endpoint(records),
            ObjectSpec::Slice(_) | ObjectSpec::Namespace => return,
        };
        self.add_with_targets(&names, &[object], status);
    }

    /// Adds those of `names` that are within the zones, with their targets.
    fn add(&mut self, names: &[Name], targets: &ResolvedDnsTargets) {
        if targets.data.is_empty() && !targets.are_awaited {
            return self.omit(names, targets::no_address(self.object));
        }
        for name in names.iter().filter(|name| self.config.covers(name)) {
            let known = &mut self.outcome.names;
            let index = match known.binary_search_by(|it| it.name.cmp(name)) {
                Ok(index) => index,
                Err(_) if known.len() >= MAX_NAMES => return self.too_many(),
                Err(index) => {
                    known.insert(
                        index,
                        DesiredRecord {
                            name: name.clone(),
                            ..self.template.clone()
                        },
                    );
                    index
                }
            };
            let desired = &mut known[index];
            desired.ttl = desired.ttl.min(self.template.ttl);
            desired.proxied = desired.proxied.max(self.template.proxied);
            if desired.provider_specific.is_none() {
                desired
                    .provider_specific
                    .clone_from(&self.template.provider_specific);
            }
            for value in &targets.data {
                // Each address family may have a full RRset.
                if let Err(position) = desired.data.binary_search(value)
                    && desired.data.len() < 2 * MAX_VALUES
                {
                    desired.data.insert(position, value.clone());
                }
            }
            if targets.are_both_families {
                desired.mark_other_family_unknown();
            }
        }
    }

    /// Records that those of `names` that are within the directive's zones are skipped, with
    /// `omission` as the explanation.
    fn omit(&mut self, names: &[Name], mut omission: SkippedNamesReport) {
        omission.names = names
            .iter()
            .filter(|name| self.config.covers(name))
            .cloned()
            .collect();
        omission.names.shrink_to_fit();
        if !omission.names.is_empty() {
            self.add_omission(omission);
        }
    }

    /// Records that the invalid value `text` is skipped.
    fn reject_value(&mut self, reason: SkippedNameReason, text: &str, message: &str) {
        let text: String = text.chars().take(MAX_QUOTED).collect();
        self.add_omission(SkippedNamesReport::new(
            reason,
            format!("{text:?} {message}"),
            "Correct that value in the object.",
        ));
    }

    /// Records that the object exceeds the limit on names.
    fn too_many(&mut self) {
        let why = format!("names beyond the first {MAX_NAMES} are ignored");
        self.add_omission(SkippedNamesReport::new(
            SkippedNameReason::BadName,
            why,
            "Split the object.",
        ));
    }

    /// Records why names or values are skipped, merging `omission` with an earlier one that differs
    /// only in its names.
    fn add_omission(&mut self, mut omission: SkippedNamesReport) {
        if omission.names.is_empty() {
            omission.names.extend(self.endpoint.clone());
        }
        let known = &mut self.outcome.omissions;
        if let Some(same) = known.iter_mut().find(|it| it.why == omission.why) {
            if !same.names.ends_with(&omission.names) {
                same.names.extend(omission.names);
            }
        } else if known
            .iter()
            .filter(|it| it.reason == omission.reason)
            .count()
            < MAX_OMISSIONS
        {
            known.push(omission);
        }
    }

    /// Discards all records derived from the object, and lists their names as skipped for the
    /// reason `why`.
    fn deselect(&mut self, why: &'static str) {
        let found = std::mem::take(&mut self.outcome);
        let mut names: Vec<Name> = found.names.into_iter().map(|it| it.name).collect();
        names.extend(found.records.into_iter().map(|it| it.owner));
        for omission in found.omissions {
            names.extend(omission.names);
        }
        self.outcome.is_withheld = found.is_withheld;
        self.omit(
            &names,
            SkippedNamesReport::new(SkippedNameReason::NotSelected, why, select::REMEDY),
        );
    }

    /// Normalizes and returns the names and records derived from the object.
    fn finish(self) -> ObjectDnsRecords {
        let mut outcome = self.outcome;
        outcome.publishers = self.template.publishers;
        for desired in &mut outcome.names {
            // RFC 2181 §10.1: a CNAME cannot coexist with other data. Addresses sort before it and
            // win.
            let addresses = desired
                .data
                .iter()
                .filter(|it| it.rtype() != Rtype::CNAME)
                .count();
            desired.data.truncate(addresses.max(1));
            desired.data.shrink_to_fit();
        }
        // One parent of a route may accept a name that another rejects.
        outcome.drop_needless_omissions();
        outcome.names.shrink_to_fit();
        outcome.omissions.shrink_to_fit();
        outcome
    }
}
