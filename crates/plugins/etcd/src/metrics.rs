//! The Prometheus metrics of the copies. They are computed on each scrape, so that no series
//! outlives its directive.

use std::sync::Arc;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry};

use crate::source::EtcdSource;

/// A function that returns the running sources.
type SourceList = Box<dyn Fn() -> Vec<Arc<EtcdSource>> + Send + Sync>;

struct EtcdCollector {
    sources: SourceList,
    /// The metric families without any series, which provide the descriptors.
    empty: [IntGaugeVec; 4],
}

pub(crate) fn register(sources: SourceList, registry: &Registry) -> prometheus::Result<()> {
    let empty = families()?;
    registry.register(Box::new(EtcdCollector { sources, empty }))
}

impl Collector for EtcdCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.empty.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok(families) = families() else {
            return Vec::new();
        };
        for source in (self.sources)() {
            let status = source.status();
            let values = [
                status.is_current().into(),
                status.revision.unwrap_or(0),
                i64::try_from(status.keys).unwrap_or(i64::MAX),
                i64::try_from(status.skipped_keys).unwrap_or(i64::MAX),
            ];
            for (family, value) in families.iter().zip(values) {
                family.with_label_values(&[source.name()]).set(value);
            }
        }
        families.iter().flat_map(Collector::collect).collect()
    }
}

fn families() -> prometheus::Result<[IntGaugeVec; 4]> {
    let family = |name, help| IntGaugeVec::new(Opts::new(name, help), &["source"]);
    Ok([
        family(
            "portolan_etcd_up",
            "Whether the copy of the keys is kept current.",
        )?,
        family("portolan_etcd_revision", "The etcd revision of the copy.")?,
        family(
            "portolan_etcd_keys",
            "Keys in the copy, including skipped ones.",
        )?,
        family(
            "portolan_etcd_skipped_keys",
            "Keys with an invalid name or value.",
        )?,
    ])
}
