//! Queries that wait for DNSSEC signatures.

use std::time::Duration;

use portolan_proto::Rcode;

use super::QueryStageRunner;
use crate::SigningJob;
use crate::pipeline::QueryProgress;
use crate::pipeline::QueryProgress::{Done, Pending};
use crate::pipeline::answerer::Answerer;
use crate::pipeline::wait_condition::QueryWaitCondition;

impl QueryStageRunner<'_> {
    /// Submits a signing job and makes the query retry when it is done. Writes SERVFAIL if the
    /// query is too old or the queue is full.
    pub(super) fn await_signatures(&self, job: SigningJob, out: &mut Vec<u8>) -> QueryProgress {
        let arrived = self.received.now;
        let this_attempt = self.received.snapshot_time;
        let waited = this_attempt.saturating_duration_since(arrived);
        let why = if waited > MAX_WAIT {
            "signing timed out"
        } else if let Some(ready) = job.submit() {
            let pending = self.pending_query(SIGNER);
            return Pending(pending.retry_after(QueryWaitCondition::Signatures(ready)));
        } else {
            "too many queries are waiting for signatures"
        };
        Done(
            self.write_empty(out, SIGNER, Rcode::SERVFAIL)
                .with_error(why),
        )
    }
}

const SIGNER: Answerer = Answerer::Directive("dnssec");

/// The age after which a query fails instead of waiting for more DNSSEC signatures. It includes any
/// time spent waiting for record sources to load.
const MAX_WAIT: Duration = Duration::from_secs(5);
