//! A metric whose value is read from a callback at each scrape.

use std::collections::HashMap;
use std::fmt;

use prometheus::core::{Collector, Desc};
use prometheus::proto::{Counter, Gauge, Metric, MetricFamily, MetricType};

/// A Prometheus metric whose single sample comes from a callback at each scrape, for values that
/// are counted elsewhere.
pub struct CallbackMetric {
    desc: Desc,
    /// Counter or gauge.
    kind: MetricType,
    /// Supplies the sample.
    read: Box<dyn Fn() -> f64 + Send + Sync>,
}

impl CallbackMetric {
    /// Creates a counter. The value that `read` returns must never decrease.
    pub fn counter(
        name: &str,
        help: &str,
        read: impl Fn() -> f64 + Send + Sync + 'static,
    ) -> prometheus::Result<Self> {
        Ok(Self {
            desc: desc(name, help)?,
            kind: MetricType::COUNTER,
            read: Box::new(read),
        })
    }

    /// Creates a gauge that calls `read` at each scrape.
    pub fn gauge(
        name: &str,
        help: &str,
        read: impl Fn() -> f64 + Send + Sync + 'static,
    ) -> prometheus::Result<Self> {
        Ok(Self {
            desc: desc(name, help)?,
            kind: MetricType::GAUGE,
            read: Box::new(read),
        })
    }
}

impl Collector for CallbackMetric {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        vec![family(&self.desc, self.kind, (self.read)())]
    }
}

impl fmt::Debug for CallbackMetric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CallbackMetric")
            .field("name", &self.desc.fq_name)
            .finish_non_exhaustive()
    }
}

/// Builds the descriptor of a metric without labels.
pub(super) fn desc(name: &str, help: &str) -> prometheus::Result<Desc> {
    Desc::new(name.to_owned(), help.to_owned(), Vec::new(), HashMap::new())
}

/// Builds a metric family with a single sample.
pub(super) fn family(desc: &Desc, kind: MetricType, value: f64) -> MetricFamily {
    let mut metric = Metric::default();
    if kind == MetricType::COUNTER {
        let mut counter = Counter::default();
        counter.set_value(value);
        metric.set_counter(counter);
    } else {
        let mut gauge = Gauge::default();
        gauge.set_value(value);
        metric.set_gauge(gauge);
    }
    let mut family = MetricFamily::default();
    family.set_name(desc.fq_name.clone());
    family.set_help(desc.help.clone());
    family.set_field_type(kind);
    family.set_metric(vec![metric]);
    family
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use prometheus::{Registry, TextEncoder};

    use super::*;

    #[test]
    fn a_callback_metric_follows_its_source() {
        let source = Arc::new(AtomicU32::new(3));
        let registry = Registry::new();
        let count = Arc::clone(&source);
        let counter = CallbackMetric::counter("seen_total", "Seen.", move || {
            f64::from(count.load(Ordering::Relaxed))
        })
        .expect("a valid name");
        let gauge = CallbackMetric::gauge("level", "Level.", || 0.5).expect("a valid name");
        registry
            .register(Box::new(counter))
            .expect("registered once");
        registry.register(Box::new(gauge)).expect("registered once");

        source.store(4, Ordering::Relaxed);

        let text = TextEncoder::new()
            .encode_to_string(&registry.gather())
            .expect("valid");
        let expected = "# HELP level Level.\n# TYPE level gauge\nlevel 0.5\n\
                        # HELP seen_total Seen.\n# TYPE seen_total counter\nseen_total 4\n";
        assert_eq!(text, expected);
    }
}
