//! The shared handle to a recurring health check of one address.

use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_targets::{HealthCheck, HealthCheckTiming};

use crate::health::AddressHealth;

/// A recurring health check of one address, which runs for as long as a handle to it exists.
#[derive(Debug)]
pub struct HealthProbe {
    pub(crate) key: ProbeKey,
    /// The health state and the cause of the last failure.
    results: Mutex<(AddressHealth, Option<String>)>,
}

/// The identity of a probe. Probes with equal keys are shared.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProbeKey {
    pub(crate) address: IpAddr,
    pub(crate) check: Arc<HealthCheck>,
    pub(crate) timing: HealthCheckTiming,
}

impl HealthProbe {
    pub(crate) fn new(key: ProbeKey) -> Self {
        Self {
            key,
            results: Mutex::default(),
        }
    }

    /// Returns the check that this probe runs.
    pub fn check(&self) -> &HealthCheck {
        &self.key.check
    }

    /// Returns the current health state.
    pub fn health(&self) -> AddressHealth {
        self.results.lock().0
    }

    /// Returns the cause of the last failure, or `None` if the address has fully recovered or never
    /// failed.
    pub fn cause(&self) -> Option<String> {
        self.results.lock().1.clone()
    }

    /// Records a probe result, where `None` is a success. Returns whether the address changed
    /// between up and down, or recent results began or ceased to contradict that state.
    pub(crate) fn record_result(&self, failure: Option<String>) -> bool {
        let (health, cause) = &mut *self.results.lock();
        let before = (health.is_up, health.is_transitioning());
        health.record_result(failure.is_none(), &self.key.timing);
        if failure.is_some() || !health.is_transitioning() {
            *cause = failure;
        }
        before != (health.is_up, health.is_transitioning())
    }
}
