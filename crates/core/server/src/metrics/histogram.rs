//! Prometheus histograms of integers, such as octets and nanoseconds.
//!
//! The query path does no floating-point conversion: a worker counts into its own
//! [`LocalHistogram`], which is added to the shared [`IntHistogram`] once per batch. The result is
//! exposed as an ordinary Prometheus family.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use prometheus::core::{Describer as _, Metric, MetricVec, MetricVecBuilder};
use prometheus::{Opts, proto};

/// The bucket bounds and the unit of a histogram.
#[derive(Debug)]
pub(crate) struct HistogramScale {
    /// The upper bounds of the buckets in ascending order, at most [`MAX_BOUNDS`]. One more bucket
    /// holds all larger values.
    pub(crate) bounds: &'static [u64],
    /// The number of recorded units in one exposed unit, such as 1e9 for nanoseconds exposed as
    /// seconds.
    pub(crate) per_unit: f64,
}

/// A histogram of integers that several threads can add to.
#[derive(Clone, Debug)]
pub(crate) struct IntHistogram(Arc<HistogramCounters>);

/// The atomic counters shared by the clones of a histogram.
#[derive(Debug)]
struct HistogramCounters {
    scale: &'static HistogramScale,
    labels: Vec<proto::LabelPair>,
    /// The number of values in each bucket.
    counts: [AtomicU64; MAX_BOUNDS + 1],
    sum: AtomicU64,
}

/// A family of integer histograms, indexed by label values.
pub(crate) type IntHistogramVec = MetricVec<IntHistogramBuilder>;

/// The factory that creates each histogram of a family with the family's scale.
#[derive(Clone, Debug)]
pub(crate) struct IntHistogramBuilder(&'static HistogramScale);

/// The observations of one thread that have not yet been added to the shared histogram.
#[derive(Clone, Debug)]
pub(crate) struct LocalHistogram {
    scale: &'static HistogramScale,
    /// The number of values in each bucket.
    counts: [u64; MAX_BOUNDS + 1],
    sum: u64,
}

/// The maximum number of bucket bounds in a histogram.
const MAX_BOUNDS: usize = 16;

impl HistogramScale {
    /// Returns the index of the bucket for `value`. The search is linear because most values fall
    /// into the first buckets.
    #[inline]
    fn bucket(&self, value: u64) -> usize {
        let bounds = self.bounds;
        bounds
            .iter()
            .position(|bound| value <= *bound)
            .unwrap_or(bounds.len())
    }

    /// Converts a recorded value to the exposed unit.
    #[expect(clippy::cast_precision_loss, reason = "prometheus counts in floats")]
    fn exposed(&self, value: u64) -> f64 {
        value as f64 / self.per_unit
    }
}

impl IntHistogram {
    pub(crate) fn observe(&self, value: u64) {
        self.add(self.0.scale.bucket(value), 1, value);
    }

    /// Creates an empty single-threaded histogram with the same scale.
    pub(crate) fn local(&self) -> LocalHistogram {
        LocalHistogram {
            scale: self.0.scale,
            counts: [0; MAX_BOUNDS + 1],
            sum: 0,
        }
    }

    /// Adds `count` values that total `sum` to one bucket.
    fn add(&self, bucket: usize, count: u64, sum: u64) {
        if let Some(counter) = self.0.counts.get(bucket) {
            counter.fetch_add(count, Ordering::Relaxed);
            self.0.sum.fetch_add(sum, Ordering::Relaxed);
        }
    }
}

impl Metric for IntHistogram {
    fn metric(&self) -> proto::Metric {
        let HistogramCounters { scale, counts, .. } = &*self.0;
        let mut running_total = 0;
        let mut add_to_total = |counter: &AtomicU64| {
            running_total += counter.load(Ordering::Relaxed);
            running_total
        };
        let buckets = scale.bounds.iter().zip(counts).map(|(bound, counter)| {
            let mut bucket = proto::Bucket::default();
            bucket.set_upper_bound(scale.exposed(*bound));
            bucket.set_cumulative_count(add_to_total(counter));
            bucket
        });
        let mut histogram = proto::Histogram::default();
        histogram.set_bucket(buckets.collect());

        // The samples above the highest bound are in no bucket, but count toward the total.
        let overflow = counts.iter().skip(scale.bounds.len());
        histogram.set_sample_count(overflow.map(&mut add_to_total).last().unwrap_or_default());
        histogram.set_sample_sum(scale.exposed(self.0.sum.load(Ordering::Relaxed)));

        let mut metric = proto::Metric::from_label(self.0.labels.clone());
        metric.set_histogram(histogram);
        metric
    }
}

impl IntHistogramBuilder {
    /// Creates a family of histograms with the given scale.
    pub(crate) fn family(
        scale: &'static HistogramScale,
        opts: Opts,
    ) -> prometheus::Result<IntHistogramVec> {
        MetricVec::create(proto::MetricType::HISTOGRAM, Self(scale), opts)
    }
}

impl MetricVecBuilder for IntHistogramBuilder {
    type M = IntHistogram;
    type P = Opts;

    fn build<V: AsRef<str>>(&self, opts: &Opts, values: &[V]) -> prometheus::Result<IntHistogram> {
        let names = opts.describe()?.variable_labels;
        let mut labels: Vec<_> = names
            .into_iter()
            .zip(values)
            .map(|(name, value)| {
                let mut label = proto::LabelPair::default();
                label.set_name(name);
                label.set_value(value.as_ref().to_owned());
                label
            })
            .collect();
        labels.sort_by(|left, right| left.name().cmp(right.name()));
        Ok(IntHistogram(Arc::new(HistogramCounters {
            scale: self.0,
            labels,
            counts: [const { AtomicU64::new(0) }; MAX_BOUNDS + 1],
            sum: AtomicU64::new(0),
        })))
    }
}

impl LocalHistogram {
    /// Records `count` observations of `value`.
    #[inline]
    pub(crate) fn observe(&mut self, value: u64, count: u64) {
        if let Some(counter) = self.counts.get_mut(self.scale.bucket(value)) {
            *counter += count;
            self.sum = self.sum.saturating_add(value.saturating_mul(count));
        }
    }

    /// Adds all observations to `histogram`, which must have the same scale, and resets the local
    /// counts.
    pub(crate) fn flush(&mut self, histogram: &IntHistogram) {
        let mut sum = std::mem::take(&mut self.sum);
        for (bucket, count) in self.counts.iter_mut().enumerate() {
            if *count > 0 {
                histogram.add(bucket, std::mem::take(count), std::mem::take(&mut sum));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{Encoder as _, Registry, TextEncoder};

    use super::*;

    static TENTHS: HistogramScale = HistogramScale {
        bounds: &[0, 5, 10],
        per_unit: 10.0,
    };

    #[test]
    fn the_output_matches_that_of_a_prometheus_histogram() {
        let values = [0_u32, 1, 5, 6, 10, 11, 10_000];
        let registry = Registry::new();
        let opts = prometheus::HistogramOpts::new("tenths", "Help.").buckets(vec![0.0, 0.5, 1.0]);
        let family = prometheus::HistogramVec::new(opts, &["b", "a"]).unwrap();
        registry.register(Box::new(family.clone())).unwrap();
        for value in values {
            let value = f64::from(value) / 10.0;
            family.with_label_values(&["x", "y"]).observe(value);
        }
        family.with_label_values(&["other", ""]);
        let expected = text(&registry);
        for is_local in [false, true] {
            let registry = Registry::new();
            let opts =
                Opts::new("tenths", "Help.").variable_labels(vec!["b".to_owned(), "a".to_owned()]);
            let family = IntHistogramBuilder::family(&TENTHS, opts).unwrap();
            registry.register(Box::new(family.clone())).unwrap();
            let histogram = family.with_label_values(&["x", "y"]);
            let mut local = histogram.local();
            for value in values.map(u64::from) {
                if is_local {
                    local.observe(value, 1);
                } else {
                    histogram.observe(value);
                }
            }
            // The second time there is nothing to add.
            local.flush(&histogram);
            local.flush(&histogram);
            family.with_label_values(&["other", ""]);
            assert_eq!(text(&registry), expected, "{is_local}");
        }
        assert!(expected.contains(r#"tenths_bucket{a="y",b="x",le="+Inf"} 7"#));
    }

    #[test]
    fn equal_values_are_counted_together() {
        let opts = Opts::new("tenths", "Help.");
        let family = IntHistogramBuilder::family(&TENTHS, opts).unwrap();
        let histogram = family.with_label_values::<&str>(&[]);
        let mut local = histogram.local();
        local.observe(7, 3);
        local.observe(2, 4);
        local.flush(&histogram);
        let metric = histogram.metric();
        let exposed = metric.get_histogram();
        assert_eq!(exposed.get_sample_count(), 7);
        assert!((exposed.get_sample_sum() - 2.9).abs() < 1e-9);
        let counts: Vec<u64> = exposed
            .get_bucket()
            .iter()
            .map(proto::Bucket::cumulative_count)
            .collect();
        assert_eq!(counts, [0, 4, 7]);
    }

    fn text(registry: &Registry) -> String {
        let mut text = Vec::new();
        TextEncoder::new()
            .encode(&registry.gather(), &mut text)
            .unwrap();
        String::from_utf8(text).unwrap()
    }
}
