//! Counts the forwarded queries that end in SERVFAIL by their domain, so that one dead domain can be
//! told from a server that fails.

use std::net::IpAddr;

use parking_lot::Mutex;
use portolan_proto::Name;

use crate::QueryEvent;

/// The names that have failed since the last [`take`](Self::take).
#[derive(Debug, Default)]
pub struct FailedNameLog(Mutex<Vec<FailedName>>);

/// The failed queries in one domain, which is taken to be the last two labels of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedName {
    /// The name, or the closest ancestor of all if there are several.
    pub name: Name,
    /// The last client that has asked for it.
    pub client: IpAddr,
    /// The number of queries.
    pub count: u64,
}

/// The number of domains that are counted. Further ones are ignored.
const MAX_NAMES: usize = 16;

const DOMAIN_LABELS: usize = 2;

impl FailedName {
    /// Adds the queries of `other` if they are in the same domain, and returns whether they are.
    pub fn absorb(&mut self, other: &Self) -> bool {
        let mut ancestor = self.name.clone();
        while !other.name.is_within(&ancestor) {
            match ancestor.parent() {
                Some(parent) if parent.label_count() >= DOMAIN_LABELS => ancestor = parent,
                _ => return false,
            }
        }
        if ancestor.label_count() < DOMAIN_LABELS && ancestor != other.name {
            return false;
        }
        self.name = ancestor;
        self.client = other.client;
        self.count += other.count;
        true
    }
}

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
        let failed = FailedName {
            name: event.query.qname.to_name(),
            client: event.client.ip().to_canonical(),
            count: 1,
        };
        let is_known = names.iter_mut().any(|known| known.absorb(&failed));
        if !is_known && names.len() < MAX_NAMES {
            names.push(failed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_one_domain_are_counted_under_their_closest_ancestor() {
        let failed = |name: &str| FailedName {
            name: name.parse().unwrap(),
            client: [192, 0, 2, 1].into(),
            count: 1,
        };
        for (first, second, merged) in [
            ("a.cam.example", "a.cam.example", Some("a.cam.example.")),
            (
                "a.eu.cam.example",
                "b.eu.cam.example",
                Some("eu.cam.example."),
            ),
            ("cam.example", "a.cam.example", Some("cam.example.")),
            ("a.cam.example", "cam.example", Some("cam.example.")),
            ("wpad", "wpad", Some("wpad.")),
            ("cam.example", "tv.example", None),
            ("example", "tv.example", None),
            (".", "tv.example", None),
        ] {
            let mut sum = failed(first);
            let name = sum.absorb(&failed(second)).then(|| sum.name.to_string());
            assert_eq!(name.as_deref(), merged, "{first} {second}");
            assert_eq!(sum.count, 1 + u64::from(merged.is_some()));
        }
    }
}
