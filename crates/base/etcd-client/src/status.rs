//! The state of a mirror, for other tasks.

use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::error::EtcdError;

/// The state of a mirror and of its connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MirrorStatus {
    /// The URL of the member that responded last.
    pub endpoint: Option<String>,
    /// The revision of the copy, or `None` before the first load.
    pub revision: Option<i64>,
    /// The number of keys in the copy.
    pub keys: usize,
    /// The time of the last response from etcd.
    pub last_contact: Option<SystemTime>,
    /// The time since which the copy has not been kept current, or `None` if the watch works or
    /// the first attempt is still running.
    pub failing_since: Option<SystemTime>,
    /// The most recent error. It remains after the mirror has recovered.
    pub last_error: Option<EtcdError>,
}

/// A handle to a running mirror.
#[derive(Clone, Debug, Default)]
pub struct MirrorHandle {
    status: Arc<Mutex<MirrorStatus>>,
    pub(crate) reload: Arc<Notify>,
}

impl MirrorStatus {
    /// Returns the error that currently keeps the copy from being updated.
    pub fn current_error(&self) -> Option<&EtcdError> {
        self.failing_since.and(self.last_error.as_ref())
    }
}

impl MirrorHandle {
    /// Returns the current state.
    pub fn status(&self) -> MirrorStatus {
        self.lock().clone()
    }

    /// Makes the mirror read all keys again, for a caller that has found the copy to be wrong.
    pub fn request_reload(&self) {
        self.reload.notify_one();
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, MirrorStatus> {
        self.status.lock()
    }
}
