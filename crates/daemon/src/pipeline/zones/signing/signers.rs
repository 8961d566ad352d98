//! Which signer each zone of a block has.

use std::sync::Arc;

use portolan_config::Dnssec;
use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::Name;
use portolan_zone::Zone;
use portolan_zone::dnssec::{Signer, SigningPolicy, ZoneKey};
use prometheus::IntCounterVec;
use tokio::sync::watch;
use tracing::error;

use crate::dnssec::PRESIGNED;
use crate::pipeline::zones::problems;

/// Makes the signers of a block's zones.
pub(crate) struct SignerFactory {
    /// Which zones are signed.
    dnssec: Dnssec,
    /// How they are.
    policy: SigningPolicy,
    /// The keys, told anew whenever signers may differ.
    keys: watch::Receiver<Vec<Arc<ZoneKey>>>,
    /// Counts signatures by zone.
    signatures: IntCounterVec,
    reporter: ProblemReporter,
}

// === impl Signers ===

impl SignerFactory {
    /// Those of a directive.
    pub(super) fn new(
        dnssec: Dnssec,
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
        }
    }

    /// Whether signers may differ since this was last asked.
    pub(crate) fn take_change(&mut self) -> bool {
        self.keys.borrow_and_update().has_changed()
    }

    /// Notices of such changes.
    pub(crate) fn changes(&self) -> watch::Receiver<Vec<Arc<ZoneKey>>> {
        self.keys.clone()
    }

    /// What signs a zone now; `None` if it is served as it is.
    pub(crate) fn signer_for(&self, zone: &Zone, now: u32) -> Option<Arc<Signer>> {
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
        let signer = Signer::new(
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

    /// Clears the problem of a zone that can be signed again, or is no longer served.
    pub(crate) fn clear_problem(&self, apex: &Name) {
        self.reporter
            .clear(problems::CANNOT_SIGN, &problems::subject(apex));
    }

    fn raise(&self, apex: &Name, problem: Problem, error: &str) {
        self.reporter.raise_with(problem, |problem| {
            let (problem, hint) = (problem.kind.code, &*problem.remedy);
            error!(zone = %apex, error, problem, hint, "cannot sign");
        });
    }
}
