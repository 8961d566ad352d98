//! The thread that computes missing DNSSEC signatures, so that threads which answer queries never
//! sign.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::{io, thread};

use portolan_zone::dnssec::{MissingSignatures, SignError};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::clock::signature_time;

/// A handle to the queue of the DNSSEC signing thread. The thread exits when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub struct SigningQueue(mpsc::SyncSender<(Vec<MissingSignatures>, DropGuard)>);

/// A request to compute the DNSSEC signatures that one response lacks.
#[derive(Debug)]
pub struct SigningJob {
    /// The RRsets to sign.
    pub(crate) missing: Vec<MissingSignatures>,
    pub(crate) queue: SigningQueue,
}

impl SigningQueue {
    /// Starts the signing thread.
    ///
    /// # Errors
    ///
    /// If the operating system cannot create the thread.
    pub fn start() -> io::Result<Self> {
        let (sender, jobs) = mpsc::sync_channel::<(Vec<MissingSignatures>, DropGuard)>(MAX_WAITING);
        let work = move || {
            for (missing, _done) in jobs {
                // Ignore failures here: the query is retried and reports any signatures that are
                // still missing.
                drop(catch_unwind(AssertUnwindSafe(|| sign(&missing))));
            }
        };
        thread::Builder::new()
            .name("signing".to_owned())
            .spawn(work)?;
        Ok(Self(sender))
    }
}

impl SigningJob {
    /// Queues the job. Returns a token that is cancelled when the job is done, or `None` if the
    /// queue is full.
    pub(crate) fn submit(self) -> Option<CancellationToken> {
        let done = CancellationToken::new();
        let job = (self.missing, done.clone().drop_guard());
        self.queue.0.try_send(job).ok().map(|()| done)
    }

    /// Signs on the current thread.
    pub(crate) fn run(&self) -> Result<(), SignError> {
        sign(&self.missing)
    }
}

fn sign(missing: &[MissingSignatures]) -> Result<(), SignError> {
    missing
        .iter()
        .try_for_each(|set| set.sign(signature_time()))
}

/// The maximum number of queries that wait for signatures.
const MAX_WAITING: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_refuses_at_once_and_no_query_is_left_waiting() {
        let (sender, jobs) = mpsc::sync_channel(MAX_WAITING);
        let submit = || {
            SigningJob {
                missing: Vec::new(),
                queue: SigningQueue(sender.clone()),
            }
            .submit()
        };
        let waiting: Vec<_> = std::iter::from_fn(submit).collect();
        assert_eq!(waiting.len(), 256);
        assert!(!waiting.iter().any(CancellationToken::is_cancelled));
        drop(jobs);
        assert!(waiting.iter().all(CancellationToken::is_cancelled));
    }
}
