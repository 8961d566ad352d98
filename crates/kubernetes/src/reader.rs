//! The names of one object: as `k8s_gateway` of CoreDNS reads them or, with `publish_only`, as
//! external-dns does.

mod dns_endpoint;
mod names;
mod provider_specific;
mod route;
mod select;
mod service;
mod targets;

use std::sync::Arc;

use portolan_feed::{DesiredRecord, Precedence};
use portolan_proto::{Name, Rtype};
use portolan_table::MAX_VALUES;
use portolan_target::PublicAddresses;

use self::targets::ResolvedTargets;
use crate::config::KubernetesConfig;
use crate::object::{KeyValuePairs, KubeObject, ObjectSet, ObjectSpec};
use crate::outcome::{ObjectOmission, ObjectRecords, OmissionReason};

/// An object that is being read.
struct ObjectReader<'a> {
    /// The object.
    object: &'a KubeObject,
    /// All that it may refer to.
    objects: &'a ObjectSet,
    /// The directive.
    config: &'a KubernetesConfig,
    /// The public address.
    public: PublicAddresses,
    /// TTL and options of the names that are added next.
    template: DesiredRecord,
    /// The name of the endpoint that is being read, which mistakes are about.
    endpoint: Option<Name>,
    /// What it has come to so far.
    outcome: ObjectRecords,
}

/// Most names of one object.
pub(crate) const MAX_NAMES: usize = 1_000;

/// Most omissions of one reason that are noted of an object.
const MAX_OMISSIONS: usize = 8;

/// Most publishers that an annotation names.
const MAX_PUBLISHERS: usize = 16;

/// Most characters that are quoted of a text that cannot be used.
const MAX_QUOTED: usize = 80;

/// Reads one of the `objects`.
pub(crate) fn read(
    object: &KubeObject,
    objects: &ObjectSet,
    config: &KubernetesConfig,
    public: PublicAddresses,
) -> ObjectRecords {
    if !config.kinds().contains(&object.key.kind) {
        return ObjectRecords::default();
    }
    let template = DesiredRecord {
        name: Name::root(),
        data: Vec::new(),
        ttl: Some(config.ttl),
        proxied: None,
        provider_specific: None,
        publishers: Vec::new(),
        precedence: if config.publish_only {
            Precedence::Labelled
        } else {
            Precedence::Explicit
        },
    };
    let mut reader = ObjectReader {
        object,
        objects,
        config,
        public,
        template,
        endpoint: None,
        outcome: ObjectRecords::default(),
    };
    reader.options();
    reader.by_kind();
    if let Some(why) = select::exclusion_reason(object, config) {
        reader.deselect(why);
    }
    reader.name_server();
    reader.finish()
}

// === impl Reading ===

impl ObjectReader<'_> {
    /// Reads the annotations that are about all names of the object.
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
        if let Some(text) = annotations.external(self.config, "ttl") {
            let time = || Some(humantime::parse_duration(text).ok()?.as_secs());
            match text.parse().ok().or_else(time) {
                Some(seconds) => self.set_ttl(seconds),
                None => self.reject_value(
                    OmissionReason::BadTarget,
                    text,
                    "is not a TTL such as 300 or 10m",
                ),
            }
        }
    }

    /// Whether annotations or properties say that Cloudflare is to proxy.
    fn proxied(&mut self, pairs: &KeyValuePairs) -> Option<bool> {
        let text = pairs.external(self.config, "cloudflare-proxied")?;
        let proxied = text.to_ascii_lowercase().parse().ok();
        if proxied.is_none() {
            self.reject_value(OmissionReason::BadTarget, text, "is neither true nor false");
        }
        proxied
    }

    /// Gives the next names a TTL, unless it is 0.
    fn set_ttl(&mut self, seconds: u64) {
        // RFC 2181 §8: a TTL has 31 bits.
        match i32::try_from(seconds) {
            Ok(0) => {}
            Ok(seconds) => self.template.ttl = Some(seconds.cast_unsigned()),
            Err(_) => self.reject_value(
                OmissionReason::BadTarget,
                &seconds.to_string(),
                "is too long for a TTL",
            ),
        }
    }

    /// Adds the names that its kind has.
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

    /// Adds names with their targets, as far as they are within the zones.
    fn add(&mut self, names: &[Name], targets: &ResolvedTargets) {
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
                // Both families may fill an RRset.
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

    /// Notes why names are left out, if any is within the zones.
    fn omit(&mut self, names: &[Name], mut omission: ObjectOmission) {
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

    /// Notes a text that cannot be used.
    fn reject_value(&mut self, reason: OmissionReason, text: &str, message: &str) {
        let text: String = text.chars().take(MAX_QUOTED).collect();
        self.add_omission(ObjectOmission::new(
            reason,
            format!("{text:?} {message}"),
            "Correct that value in the object.",
        ));
    }

    /// Notes that there are more names than an object may have.
    fn too_many(&mut self) {
        let why = format!("names beyond the first {MAX_NAMES} are ignored");
        self.add_omission(ObjectOmission::new(
            OmissionReason::BadName,
            why,
            "Split the object.",
        ));
    }

    /// Notes an omission. Those that differ in their names alone are one.
    fn add_omission(&mut self, mut omission: ObjectOmission) {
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

    /// Leaves out all that was found, and keeps the names for whoever asks why.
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
            ObjectOmission::new(OmissionReason::NotSelected, why, select::REMEDY),
        );
    }

    /// What the object has come to.
    fn finish(self) -> ObjectRecords {
        let mut outcome = self.outcome;
        outcome.publishers = self.template.publishers;
        for desired in &mut outcome.names {
            // RFC 2181 §10.1: an alias stands alone. Addresses are sorted before it.
            let addresses = desired.data.iter().filter(|it| it.rtype() != Rtype::CNAME);
            desired.data.truncate(addresses.count().max(1));
            desired.data.shrink_to_fit();
        }
        // One parent of a route may take a name that another does not.
        outcome.drop_needless_omissions();
        outcome.names.shrink_to_fit();
        outcome.omissions.shrink_to_fit();
        outcome
    }
}
