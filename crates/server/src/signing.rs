//! The thread that makes the signatures which queries lack. No thread that answers makes one.

use std::io;
use std::panic::AssertUnwindSafe;
use std::panic::catch_unwind;
use std::sync::mpsc;
use std::thread;

use portolan_zone::dnssec::MissingSignatures;
use portolan_zone::dnssec::SignError;
use tokio_util::sync::CancellationToken;
use tokio_util::sync::DropGuard;

use crate::clock::signature_time;

/// The queue of the signing thread, which ends with the last clone.
#[derive(Clone, Debug)]
pub struct SigningQueue(mpsc::SyncSender<(Vec<MissingSignatures>, DropGuard)>);

/// The signatures that one response lacks.
#[derive(Debug)]
pub struct SigningJob {
    /// The RRsets.
    pub(crate) missing: Vec<MissingSignatures>,
    /// Where they are signed.
    pub(crate) queue: SigningQueue,
}

// === impl SigningQueue ===

impl SigningQueue {
    /// Starts the thread.
    ///
    /// # Errors
    ///
    /// The system starts no thread.
    pub fn start() -> io::Result<Self> {
        let (sender, jobs) = mpsc::sync_channel::<(Vec<MissingSignatures>, DropGuard)>(MAX_WAITING);
        let work = move || {
            for (missing, _done) in jobs {
                // The query looks again, and reports it if there are still none.
                drop(catch_unwind(AssertUnwindSafe(|| sign(&missing))));
            }
        };
        thread::Builder::new()
            .name("signing".to_owned())
            .spawn(work)?;
        Ok(Self(sender))
    }
}

// === impl SigningJob ===

impl SigningJob {
    /// Hands the job to the thread. Gives what is cancelled once it is done, or `None` if too
    /// many wait.
    pub(crate) fn submit(self) -> Option<CancellationToken> {
        let done = CancellationToken::new();
        let job = (self.missing, done.clone().drop_guard());
        self.queue.0.try_send(job).ok().map(|()| done)
    }

    /// Does the job on this thread.
    pub(crate) fn run(&self) -> Result<(), SignError> {
        sign(&self.missing)
    }
}

/// Makes signatures.
fn sign(missing: &[MissingSignatures]) -> Result<(), SignError> {
    missing
        .iter()
        .try_for_each(|set| set.sign(signature_time()))
}

/// Most queries that wait for signatures.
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
