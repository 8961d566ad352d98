//! Queries that wait for signatures.

use std::time::Duration;

use portolan_proto::Rcode;

use super::StageRunner;
use crate::SigningJob;
use crate::outcome::QueryOutcome;
use crate::pending::PendingQuery;
use crate::wait_condition::WaitCondition;

// === impl Stages ===

impl StageRunner<'_> {
    /// Has signatures made, and the query begin anew then.
    pub(super) fn await_signatures(
        &self,
        job: SigningJob,
        out: &mut Vec<u8>,
    ) -> Result<QueryOutcome, Box<PendingQuery>> {
        let waited = self
            .received
            .snapshot_time
            .saturating_duration_since(self.received.now);
        let why = if waited > MAX_WAIT {
            "signing timed out"
        } else if let Some(ready) = job.submit() {
            let pending = self.pending("dnssec", Vec::new(), None);
            return Err(pending.retry_after(WaitCondition::Signatures(ready)));
        } else {
            "too many queries are waiting for signatures"
        };
        Ok(self.empty(out, "dnssec", Rcode::SERVFAIL).with_error(why))
    }
}

/// A query that is older asks for no more signatures. It may have waited for sources before.
const MAX_WAIT: Duration = Duration::from_secs(5);
