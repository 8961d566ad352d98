//! When copies expire, for people: `portolan_zone_expiry_timestamp_seconds`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use portolan_proto::Name;
use prometheus::IntGaugeVec;
use prometheus::Opts;
use prometheus::Registry;

use crate::Primary;

/// The times of all copies. Cloning is cheap, and the clones show the same.
#[derive(Clone, Debug)]
pub struct Expiries {
    /// Times by zone and primaries.
    gauge: IntGaugeVec,
    /// How many copies there are of each: after a reload for a moment two.
    holders: Arc<Mutex<BTreeMap<Labels, usize>>>,
}

/// The time of one copy.
#[derive(Debug)]
pub(crate) struct Expiry {
    /// All times.
    all: Expiries,
    /// What tells it from others.
    labels: Labels,
}

/// The zone, and its primaries.
type Labels = [String; 2];

// === impl Expiries ===

impl Expiries {
    /// Shows nothing yet.
    ///
    /// # Errors
    ///
    /// If the registry has a family of this name already.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = IntGaugeVec::new(
            Opts::new(
                "portolan_zone_expiry_timestamp_seconds",
                "Unix time at which the copy of a zone expires unless a primary confirms it.",
            ),
            &["zone", "primaries"],
        )?;
        registry.register(Box::new(gauge.clone()))?;
        Ok(Self {
            gauge,
            holders: Arc::default(),
        })
    }

    /// The time of a copy.
    pub(crate) fn of(&self, apex: &Name, primaries: &[Primary]) -> Expiry {
        let servers = primaries.iter().map(|primary| primary.server.to_string());
        let labels = [apex.to_string(), servers.collect::<Vec<_>>().join(" ")];
        *self.lock().entry(labels.clone()).or_default() += 1;
        let all = self.clone();
        Expiry { all, labels }
    }

    /// How many copies there are of each, locked.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Labels, usize>> {
        self.holders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl Expiry ===

impl Expiry {
    /// The copy expires then, in seconds since 1970.
    pub(crate) fn set(&self, end: u64) {
        let end = i64::try_from(end).unwrap_or(i64::MAX);
        self.all.gauge.with_label_values(&self.labels).set(end);
    }
}

impl Drop for Expiry {
    fn drop(&mut self) {
        let mut holders = self.all.lock();
        let Some(count) = holders.get_mut(&self.labels) else {
            return;
        };
        *count -= 1;
        if *count == 0 {
            holders.remove(&self.labels);
            // Only a series that is not there cannot be removed.
            let _ = self.all.gauge.remove_label_values(&self.labels);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_of_one_zone_have_a_series_each_and_the_last_one_takes_it_along() {
        let registry = Registry::new();
        let all = Expiries::register(&registry).unwrap();
        let apex: Name = "example.org".parse().unwrap();
        let copy = |last: u8| {
            let server = ([192, 0, 2, last], 53).into();
            all.of(&apex, &[Primary { server, key: None }])
        };
        let shown = || {
            let families = registry.gather();
            let series = families.iter().flat_map(|family| family.get_metric());
            let values = series.map(|metric| metric.get_gauge().get_value().to_string());
            values.collect::<Vec<_>>().join(" ")
        };
        let (one, other) = (copy(1), copy(2));
        one.set(7);
        other.set(8);
        assert_eq!(shown(), "7 8");
        // A reload makes another copy before it gives up the first one.
        let again = copy(1);
        again.set(9);
        drop(one);
        assert_eq!(shown(), "9 8");
        drop((again, other));
        assert_eq!(shown(), "");
    }
}
