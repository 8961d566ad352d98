//! One check of one address.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use portolan_target::{Check, Timing};

use crate::health::Health;

/// One check of one address, repeated for as long as somebody holds it.
#[derive(Debug)]
pub struct Probe {
    /// What is probed.
    pub(crate) key: Key,
    /// What it has shown, and why it failed last.
    results: Mutex<(Health, Option<String>)>,
}

/// What makes two probes the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    /// The address.
    pub(crate) address: IpAddr,
    /// The check.
    pub(crate) check: Arc<Check>,
    /// How often.
    pub(crate) timing: Timing,
}

// === impl Probe ===

impl Probe {
    /// One that has not been sent.
    pub(crate) fn new(key: Key) -> Self {
        Self {
            key,
            results: Mutex::default(),
        }
    }

    /// The check.
    pub fn check(&self) -> &Check {
        &self.key.check
    }

    /// What it has shown.
    pub fn health(&self) -> Health {
        self.lock().0
    }

    /// Why it failed last, unless it has been up beyond doubt since.
    pub fn cause(&self) -> Option<String> {
        self.lock().1.clone()
    }

    /// Takes a result. Says whether that changes the state, or the doubt about it.
    pub(crate) fn note(&self, failure: Option<String>) -> bool {
        let (health, cause) = &mut *self.lock();
        let before = (health.is_up, health.is_in_doubt());
        health.note(failure.is_none(), &self.key.timing);
        if failure.is_some() || !health.is_in_doubt() {
            *cause = failure;
        }
        before != (health.is_up, health.is_in_doubt())
    }

    /// The results, locked.
    fn lock(&self) -> MutexGuard<'_, (Health, Option<String>)> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
