//! Gauges that are computed at each scrape.

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Opts, Registry, Result};

/// Vectors of gauges that a function fills at each scrape. They keep no series in memory, so no
/// series outlives what it describes.
pub struct ScrapedGauges<F, const N: usize> {
    declarations: [ScrapedDeclaration; N],
    /// Vectors without any series, which provide the descriptors.
    empty: Vec<IntGaugeVec>,
    fill: F,
}

/// The name, the help text and the labels of a vector.
type ScrapedDeclaration = (&'static str, &'static str, &'static [&'static str]);

impl<F: Fn(&[IntGaugeVec; N]) + Send + Sync + 'static, const N: usize> ScrapedGauges<F, N> {
    /// Adds the vectors to `registry`. `fill` gets them empty, in the order of their declarations.
    ///
    /// # Errors
    ///
    /// Fails if one of their names is already registered.
    pub fn register(
        registry: &Registry,
        declarations: [ScrapedDeclaration; N],
        fill: F,
    ) -> Result<()> {
        registry.register(Box::new(Self {
            empty: create(&declarations)?,
            declarations,
            fill,
        }))
    }
}

impl<F: Fn(&[IntGaugeVec; N]) + Send + Sync, const N: usize> Collector for ScrapedGauges<F, N> {
    fn desc(&self) -> Vec<&Desc> {
        self.empty.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let vectors = create(&self.declarations).unwrap_or_default();
        if let Some(vectors) = vectors.first_chunk() {
            (self.fill)(vectors);
        }
        vectors.iter().flat_map(Collector::collect).collect()
    }
}

fn create(declarations: &[ScrapedDeclaration]) -> Result<Vec<IntGaugeVec>> {
    let create = |&(name, help, labels): &ScrapedDeclaration| {
        IntGaugeVec::new(Opts::new(name, help), labels)
    };
    declarations.iter().map(create).collect()
}
