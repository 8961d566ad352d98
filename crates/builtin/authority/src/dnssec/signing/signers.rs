//! Creates the signer for each zone of a block.

use std::collections::BTreeMap;
use std::sync::Arc;

use portolan_memory::NotEnoughMemory;
use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_zone::Zone;
use portolan_zone::dnssec::{SigningPolicy, ZoneKey, ZoneSigner};
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tracing::error;

use crate::dnssec::presigned::PRESIGNED;
use crate::dnssec::problems;
use crate::dnssec::setup::DnssecSettings;
use crate::problems::subject;

/// A factory for the signers of a block's zones.
pub(crate) struct SignerFactory {
    /// The directive, which selects the zones to sign.
    dnssec: DnssecSettings,
    policy: SigningPolicy,
    /// The keys, sent again whenever the signers may need to change.
    keys: watch::Receiver<Vec<Arc<ZoneKey>>>,
    /// Counts signatures by zone.
    signatures: IntCounterVec,
    reporter: ProblemReporter,
    /// The reporters of the zones whose latest version does not fit into the memory.
    refused: BTreeMap<Name, ProblemReporter>,
}

impl SignerFactory {
    pub(super) fn new(
        dnssec: DnssecSettings,
        policy: SigningPolicy,
        keys: watch::Receiver<Vec<Arc<ZoneKey>>>,
        signatures: IntCounterVec,
    ) -> Self {
        Self {
            dnssec,
            policy,
            keys,
            signatures,
            reporter: ProblemReporter::new(),
            refused: BTreeMap::new(),
        }
    }

    /// Returns whether the signers may have changed since the last call.
    pub(crate) fn take_change(&mut self) -> bool {
        self.keys.borrow_and_update().has_changed()
    }

    /// Returns a receiver that signals when the signers may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<Vec<Arc<ZoneKey>>> {
        self.keys.clone()
    }

    /// Creates the current signer for a zone. Returns `None` if the zone is not covered by the
    /// directive or is already signed.
    pub(crate) fn signer_for(&self, zone: &Zone, now: u32) -> Option<Arc<ZoneSigner>> {
        let apex = zone.apex();
        if !self.dnssec.covers(apex) {
            return None;
        }
        if zone.is_presigned() {
            self.raise(
                apex,
                problems::presigned(apex),
                &format!("the zone {PRESIGNED}"),
            );
            return None;
        }
        let signatures = self.signatures.with_label_values(&[apex.to_string()]);
        let count = Box::new(move |count: usize| signatures.inc_by(count as u64));
        let signer = ZoneSigner::new(
            apex,
            zone.soa().expire,
            &self.keys.borrow(),
            self.policy.clone(),
            count,
            now,
        );
        match signer.error() {
            Some(error) => {
                let problem = problems::cannot_sign(apex, error, signer.inactive_key());
                self.raise(apex, problem, &error.to_string());
            }
            None => self.clear_problem(apex),
        }
        Some(Arc::new(signer))
    }

    /// Returns whether the directive signs a zone.
    pub(crate) fn covers(&self, apex: &Name) -> bool {
        self.dnssec.covers(apex)
    }

    /// Reports that the NSEC chain of a zone's latest version does not fit into the memory, and whether a
    /// previous version `is_served`.
    pub(crate) fn report_refusal(&mut self, apex: &Name, error: NotEnoughMemory, is_served: bool) {
        let problem = problems::chain_too_large(apex, error, is_served);
        self.refused.entry(apex.clone()).or_default().raise(problem);
    }

    pub(crate) fn has_refusals(&self) -> bool {
        !self.refused.is_empty()
    }

    pub(crate) fn forget_refusal(&mut self, apex: &Name) {
        self.refused.remove(apex);
    }

    /// Clears the problem of a zone that can be signed again, or is no longer served.
    pub(crate) fn clear_problem(&self, apex: &Name) {
        self.reporter.clear(problems::CANNOT_SIGN, &subject(apex));
    }

    fn raise(&self, apex: &Name, problem: Problem, error: &str) {
        self.reporter.raise_with(problem, |problem| {
            error!(
                zone = %apex,
                error,
                problem = problem.kind.code,
                hint = problem.remedy,
                "cannot sign"
            );
        });
    }
}
