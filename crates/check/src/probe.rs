//! One check of one address.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_target::{CheckTiming, HealthCheck};

use crate::health::ProbeHealth;

/// One check of one address, repeated for as long as somebody holds it.
#[derive(Debug)]
pub struct HealthProbe {
    /// What is probed.
    pub(crate) key: ProbeKey,
    /// What it has shown, and why it failed last.
    results: Mutex<(ProbeHealth, Option<String>)>,
}

/// What makes two probes the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProbeKey {
    /// The address.
    pub(crate) address: IpAddr,
    /// The check.
    pub(crate) check: Arc<HealthCheck>,
    /// How often.
    pub(crate) timing: CheckTiming,
}

// === impl Probe ===

impl HealthProbe {
    /// One that has not been sent.
    pub(crate) fn new(key: ProbeKey) -> Self {
        Self {
            key,
            results: Mutex::default(),
        }
    }

    /// The check.
    pub fn check(&self) -> &HealthCheck {
        &self.key.check
    }

    /// What it has shown.
    pub fn health(&self) -> ProbeHealth {
        self.lock().0
    }

    /// Why it failed last, unless it has been up beyond doubt since.
    pub fn cause(&self) -> Option<String> {
        self.lock().1.clone()
    }

    /// Takes a result. Says whether that changes the state, or the doubt about it.
    pub(crate) fn record_result(&self, failure: Option<String>) -> bool {
        let (health, cause) = &mut *self.lock();
        let before = (health.is_up, health.is_transitioning());
        health.record_result(failure.is_none(), &self.key.timing);
        if failure.is_some() || !health.is_transitioning() {
            *cause = failure;
        }
        before != (health.is_up, health.is_transitioning())
    }

    /// The results, locked.
    fn lock(&self) -> MutexGuard<'_, (ProbeHealth, Option<String>)> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
