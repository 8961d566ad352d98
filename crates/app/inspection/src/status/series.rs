//! Reads values from the metrics registry for the status.

use portolan_telemetry::metrics::MetricsRegistry;
use prometheus::proto::MetricType;

/// Returns the series of each named counter or gauge family, as pairs of the first label's value
/// and the metric's value.
pub(crate) fn series<const N: usize>(
    metrics: &MetricsRegistry,
    names: &[&str; N],
) -> [Vec<(String, u64)>; N] {
    let families = metrics.registry().gather();
    names.map(|name| {
        let family = families.iter().find(|family| family.name() == name);
        let is_counter = family.is_some_and(|it| it.get_field_type() == MetricType::COUNTER);
        family
            .into_iter()
            .flat_map(|family| family.get_metric())
            .map(|metric| {
                let label = metric
                    .get_label()
                    .first()
                    .map_or_else(String::new, |label| label.value().to_owned());
                let value = if is_counter {
                    metric.get_counter().get_value()
                } else {
                    metric.get_gauge().get_value()
                };
                // These counters and gauges hold whole numbers.
                (label, format!("{value:.0}").parse().unwrap_or(0))
            })
            .collect()
    })
}
