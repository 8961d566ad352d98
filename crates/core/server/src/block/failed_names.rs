//! Counts the forwarded queries that end in SERVFAIL by their name, so that one dead domain can be
//! told from a server that fails.

use std::net::IpAddr;

use parking_lot::Mutex;
use portolan_proto::Name;

use crate::QueryEvent;

/// The names that have failed since the last [`take`](Self::take).
#[derive(Debug, Default)]
pub struct FailedNameLog(Mutex<Vec<FailedName>>);

/// The failed queries for one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedName {
    /// The name.
    pub name: Name,
    /// The last client that has asked for it.
    pub client: IpAddr,
    /// The number of queries.
    pub count: u64,
}

/// The number of names that are counted. Further ones are ignored.
const MAX_NAMES: usize = 16;

impl FailedNameLog {
    /// Returns the counts, and starts again.
    pub fn take(&self) -> Vec<FailedName> {
        std::mem::take(&mut self.0.lock())
    }

    /// Counts a failed query, unless that would mean waiting for another thread.
    #[cold]
    pub(crate) fn count(&self, event: &QueryEvent<'_>) {
        let names = self.0.try_lock();
        let Some(mut names) = names.filter(|_| matches!(event.plugin, "forward" | "cache")) else {
            return;
        };
        let (qname, client) = (&event.query.qname, event.client.ip().to_canonical());
        if let Some(known) = names
            .iter_mut()
            .find(|known| known.name.as_wire() == qname.as_wire())
        {
            (known.client, known.count) = (client, known.count + 1);
        } else if names.len() < MAX_NAMES {
            names.push(FailedName {
                name: qname.to_name(),
                client,
                count: 1,
            });
        }
    }
}
