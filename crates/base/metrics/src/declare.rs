//! Creates and registers metrics from their declarations.

use prometheus::core::{
    Atomic, Collector, GenericGauge, GenericGaugeVec, MetricVec, MetricVecBuilder,
};
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry, Result,
};

/// Declares a struct of metrics, with a function `register` that creates it.
///
/// A field's declaration has the name and the help text, then the labels of a vector, then the
/// buckets of a histogram. A field without a declaration gets its default value, and one with
/// [`Nested`] is another such struct. A vector of any other kind is declared by an expression that
/// creates it.
///
/// ```
/// use prometheus::{IntCounter, IntGaugeVec, Registry};
///
/// portolan_metrics::metrics! {
///     struct ListMetrics {
///         downloads: IntCounter = ("list_downloads_total", "Lists that were downloaded."),
///         rules: IntGaugeVec = ("list_rules", "Rules in use.", ["list"]),
///     }
/// }
///
/// let registry = Registry::new();
/// let metrics = ListMetrics::register(&registry)?;
/// metrics.downloads.inc();
/// metrics.rules.with_label_values(&["ads"]).set(7);
/// assert_eq!(registry.gather()[1].name(), "list_rules");
/// assert!(ListMetrics::register(&registry).is_err());
/// # Ok::<(), prometheus::Error>(())
/// ```
#[macro_export]
macro_rules! metrics {
    (
        $(#[$attribute:meta])*
        $visibility:vis struct $name:ident {
            $(
                $(#[$field_attribute:meta])*
                $field_visibility:vis $field:ident: $type:ty $(= $declaration:expr)?,
            )*
        }
    ) => {
        $(#[$attribute])*
        $visibility struct $name {
            $($(#[$field_attribute])* $field_visibility $field: $type,)*
        }

        impl $name {
            /// Creates the metrics and adds them to `registry`.
            ///
            /// # Errors
            ///
            /// Fails if one of their names is already registered.
            $visibility fn register(registry: &$crate::Registry) -> $crate::Result<Self> {
                Ok(Self { $($field: $crate::metrics!(@value registry $(, $declaration)?),)* })
            }
        }

        impl $crate::Metric<$crate::Nested> for $name {
            fn declare(registry: &$crate::Registry, _: $crate::Nested) -> $crate::Result<Self> {
                Self::register(registry)
            }
        }
    };
    (@value $registry:ident) => { Default::default() };
    (@value $registry:ident, $declaration:expr) => {
        $crate::Metric::declare($registry, $declaration)?
    };
}

/// A metric that can be created from a declaration, in the form that [`metrics!`] describes.
pub trait Metric<Declaration>: Sized {
    /// Creates the metric and adds it to `registry`.
    ///
    /// # Errors
    ///
    /// Fails if its name is invalid or already registered.
    fn declare(registry: &Registry, declaration: Declaration) -> Result<Self>;
}

/// The declaration of a field that is itself a struct of metrics.
#[derive(Clone, Copy, Debug)]
pub struct Nested;

impl Metric<(&str, &str)> for IntCounter {
    fn declare(registry: &Registry, (name, help): (&str, &str)) -> Result<Self> {
        register(registry, Self::new(name, help)?)
    }
}

impl<P: Atomic + 'static> Metric<(&str, &str)> for GenericGauge<P> {
    fn declare(registry: &Registry, (name, help): (&str, &str)) -> Result<Self> {
        register(registry, Self::new(name, help)?)
    }
}

impl Metric<(&str, &str, Vec<f64>)> for Histogram {
    fn declare(registry: &Registry, (name, help, buckets): (&str, &str, Vec<f64>)) -> Result<Self> {
        let options = HistogramOpts::new(name, help).buckets(buckets);
        register(registry, Self::with_opts(options)?)
    }
}

impl<const N: usize> Metric<(&str, &str, [&str; N])> for IntCounterVec {
    fn declare(registry: &Registry, (name, help, labels): (&str, &str, [&str; N])) -> Result<Self> {
        register(registry, Self::new(Opts::new(name, help), &labels)?)
    }
}

impl<P: Atomic + 'static, const N: usize> Metric<(&str, &str, [&str; N])> for GenericGaugeVec<P> {
    fn declare(registry: &Registry, (name, help, labels): (&str, &str, [&str; N])) -> Result<Self> {
        register(registry, Self::new(Opts::new(name, help), &labels)?)
    }
}

impl<const N: usize> Metric<(&str, &str, [&str; N], Vec<f64>)> for HistogramVec {
    fn declare(
        registry: &Registry,
        (name, help, labels, buckets): (&str, &str, [&str; N], Vec<f64>),
    ) -> Result<Self> {
        let options = HistogramOpts::new(name, help).buckets(buckets);
        register(registry, Self::new(options, &labels)?)
    }
}

/// A vector of another kind is declared by an expression that creates it.
impl<B: MetricVecBuilder + 'static> Metric<Self> for MetricVec<B> {
    fn declare(registry: &Registry, vector: Self) -> Result<Self> {
        register(registry, vector)
    }
}

/// Adds a metric to `registry`, and returns it.
fn register<C: Collector + Clone + 'static>(registry: &Registry, metric: C) -> Result<C> {
    registry.register(Box::new(metric.clone()))?;
    Ok(metric)
}
