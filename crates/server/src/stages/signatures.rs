//! Queries that wait for signatures.

use std::time::Duration;

use portolan_proto::Rcode;

use super::Stages;
use crate::SigningJob;
use crate::awaited::Awaited;
use crate::outcome::Outcome;
use crate::pending::Pending;

// === impl Stages ===

impl Stages<'_> {
    /// Has signatures made, and the query begin anew then.
    pub(super) fn await_signatures(
        &self,
        job: SigningJob,
        out: &mut Vec<u8>,
    ) -> Result<Outcome, Box<Pending>> {
        let waited = self
            .received
            .looked_at
            .saturating_duration_since(self.received.now);
        let why = if waited > MAX_WAIT {
            "signing timed out"
        } else if let Some(made) = job.submit() {
            let pending = self.pending("dnssec", Vec::new(), None);
            return Err(pending.early(Awaited::Signatures(made)));
        } else {
            "too many queries are waiting for signatures"
        };
        Ok(self.empty(out, "dnssec", Rcode::SERVFAIL).because(why))
    }
}

/// A query that is older asks for no more signatures. It may have waited for sources before.
const MAX_WAIT: Duration = Duration::from_secs(5);
