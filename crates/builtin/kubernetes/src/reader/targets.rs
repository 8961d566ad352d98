//! Determines the targets of an object's names.

use portolan_proto::{Name, Rdata};
use portolan_targets::{AddressTarget, alias};

use super::ObjectRecordBuilder;
use super::names::items;
use crate::kind::ResourceKind;
use crate::object::KubeObject;
use crate::outcome::{SkippedNameReason, SkippedNamesReport};

/// The addresses and aliases that a group of names resolves to.
#[derive(Default)]
pub(super) struct ResolvedDnsTargets {
    pub(super) data: Vec<Rdata>,
    /// Whether the names are waiting for addresses. They then exist even without data, and
    /// publishers leave their external records unchanged.
    pub(super) are_awaited: bool,
    /// Whether the target is `wan`, for which one address family may be unknown.
    pub(super) are_both_families: bool,
}

/// The maximum number of targets read from one list.
const MAX_TARGETS: usize = 1_024;

impl ObjectRecordBuilder<'_> {
    /// Adds `names` with their targets. These come from the first of the `annotated` objects that
    /// has a `target` annotation, else from `status`, else from the directive's `target`.
    pub(super) fn add_with_targets(
        &mut self,
        names: &[Name],
        annotated: &[&KubeObject],
        status: &[Box<str>],
    ) {
        if !names.iter().any(|name| self.config.covers(name)) {
            return;
        }
        let targets = match annotated.iter().find_map(|it| self.target_annotation(it)) {
            Some(list) => self.targets(&mut items(list)),
            None if !status.is_empty() => self.targets(&mut status.iter().map(|it| &**it)),
            None => {
                let mut targets = ResolvedDnsTargets::default();
                targets
                    .data
                    .extend(self.config.alias.clone().map(Rdata::Cname));
                for target in &self.config.targets {
                    self.resolve(*target, &mut targets);
                }
                targets
            }
        };
        self.add(names, &targets);
    }

    /// Returns the `target` annotation of an object. It is used only with `publish_only`.
    pub(super) fn target_annotation<'o>(&self, object: &'o KubeObject) -> Option<&'o str> {
        if !self.config.publish_only {
            return None;
        }
        object.annotations.external(self.config, "target")
    }

    /// Parses addresses and host names as targets, and records each invalid one as skipped.
    pub(super) fn targets(&mut self, texts: &mut dyn Iterator<Item = &str>) -> ResolvedDnsTargets {
        let mut targets = ResolvedDnsTargets::default();
        for text in texts.take(MAX_TARGETS) {
            if let Ok(target) = text.parse() {
                self.resolve(target, &mut targets);
            } else if let Some(name) = alias(text) {
                targets.data.push(Rdata::Cname(name));
            } else {
                // A typo must not delete a published record.
                targets.are_awaited |= self.config.publish_only;
                self.reject_value(
                    SkippedNameReason::BadTarget,
                    text,
                    "is neither an address nor a name",
                );
            }
        }
        targets
    }

    /// Adds the current addresses of `target`.
    fn resolve(&self, target: AddressTarget, targets: &mut ResolvedDnsTargets) {
        targets
            .data
            .extend(self.public.resolve(&[target]).into_iter().map(Rdata::from));
        targets.are_awaited |= target.is_public();
        targets.are_both_families |= target == AddressTarget::Wan;
    }
}

/// Returns the explanation for skipping the names of an object that has no address.
pub(super) fn no_address(object: &KubeObject) -> SkippedNamesReport {
    let (why, remedy) = match object.key.kind {
        ResourceKind::Ingress => (
            "its status has no address",
            "Make the Ingress controller set an address (Traefik: publishedService), or set \
             target.",
        ),
        ResourceKind::Service if *object.class != *"LoadBalancer" => (
            "it has no external address and no ready endpoint",
            "Make the Service a LoadBalancer. Ready pods are used only if the Service is headless \
             or has resolve-endpoints.",
        ),
        ResourceKind::Service | ResourceKind::Gateway => (
            "its status has no address",
            "Check why the load balancer assigns it no address, or set target.",
        ),
        ResourceKind::Node => ("it has no address of that type", "Change nodeAddressType."),
        ResourceKind::DnsEndpoint => ("it has no target", "Add targets to the endpoint."),
        _ => (
            "its Gateway has no address",
            "Check why the load balancer assigns the Gateway no address, or set target.",
        ),
    };
    SkippedNamesReport::new(SkippedNameReason::NoAddress, why, remedy)
}
