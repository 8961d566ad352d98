//! The Prometheus metrics of the copies.

use portolan_etcd_client::ConnectionSettings;
use portolan_metrics::{ScrapedGauges, gauge_value};
use portolan_runtime::UsagePool;
use prometheus::Registry;

use crate::source::EtcdSource;

pub(crate) fn register(
    sources: UsagePool<(String, ConnectionSettings), EtcdSource>,
    registry: &Registry,
) -> prometheus::Result<()> {
    const LABELS: &[&str] = &["source"];
    let gauges = [
        (
            "portolan_etcd_up",
            "Whether the copy of the keys is kept current.",
            LABELS,
        ),
        (
            "portolan_etcd_revision",
            "The etcd revision of the copy.",
            LABELS,
        ),
        (
            "portolan_etcd_keys",
            "Keys in the copy, including skipped ones.",
            LABELS,
        ),
        (
            "portolan_etcd_skipped_keys",
            "Keys with an invalid name or value.",
            LABELS,
        ),
    ];
    ScrapedGauges::register(registry, gauges, move |gauges| {
        for source in sources.values() {
            let status = source.status();
            let values = [
                status.is_current().into(),
                status.revision.unwrap_or(0),
                gauge_value(status.keys),
                gauge_value(status.skipped_keys),
            ];
            for (gauge, value) in gauges.iter().zip(values) {
                gauge.with_label_values(&[source.name()]).set(value);
            }
        }
    })
}
