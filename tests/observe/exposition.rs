//! A strict parser for the Prometheus text format.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail, ensure};

/// The metric families of one scrape, by name.
#[derive(Debug, Default)]
pub(super) struct Exposition {
    pub(super) families: BTreeMap<String, MetricFamily>,
}

/// A metric family with its samples.
#[derive(Debug, Default)]
pub(super) struct MetricFamily {
    /// The metric type, such as `counter`.
    pub(super) kind: String,
    pub(super) samples: Vec<MetricSample>,
}

/// One sample line of a scrape.
#[derive(Debug)]
pub(super) struct MetricSample {
    /// The series name, including the suffix for histograms.
    pub(super) name: String,
    /// The labels, in the order in which they are written.
    pub(super) labels: Vec<(String, String)>,
    pub(super) value: f64,
}

impl Exposition {
    /// Parses a scrape.
    ///
    /// # Errors
    ///
    /// Fails on anything that a strict parser would reject, such as duplicate series or missing
    /// `HELP` or `TYPE` lines.
    pub(super) fn read(text: &str) -> anyhow::Result<Self> {
        ensure!(text.ends_with('\n'), "the last line does not end");
        let mut exposition = Self::default();
        let mut seen = BTreeSet::new();
        let mut helped = BTreeMap::new();
        let mut current = String::new();
        for line in text.lines() {
            if let Some(help) = line.strip_prefix("# HELP ") {
                let (name, words) = help.split_once(' ').with_context(|| line.to_owned())?;
                ensure!(!words.trim().is_empty(), "no help: {line}");
                let again = helped.insert(name.to_owned(), words.to_owned());
                ensure!(again.is_none(), "helped twice: {line}");
            } else if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (name, kind) = kind.split_once(' ').with_context(|| line.to_owned())?;
                ensure!(helped.contains_key(name), "typed before helped: {line}");
                let family = MetricFamily {
                    kind: kind.to_owned(),
                    samples: Vec::new(),
                };
                let again = exposition.families.insert(name.to_owned(), family);
                ensure!(again.is_none(), "typed twice: {line}");
                name.clone_into(&mut current);
            } else {
                ensure!(
                    !line.starts_with('#') && !line.is_empty(),
                    "strange line: {line}"
                );
                let sample = MetricSample::read(line)?;
                let family = exposition.families.get_mut(&current).context("no type")?;
                ensure!(
                    sample.belongs_to(&current, &family.kind),
                    "{line} in {current}"
                );
                ensure!(
                    seen.insert((sample.name.clone(), sample.labels.clone())),
                    "twice: {line}"
                );
                family.samples.push(sample);
            }
        }
        Ok(exposition)
    }

    /// Returns the sum of the series of `name` that have all of `labels`.
    pub(super) fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        self.families
            .values()
            .flat_map(|family| &family.samples)
            .filter(|sample| sample.name == name && sample.has(labels))
            .map(|sample| sample.value)
            .sum()
    }

    /// Returns the label names of a family, without `le`.
    pub(super) fn labels_of(&self, family: &str) -> anyhow::Result<Vec<&str>> {
        let family = self
            .families
            .get(family)
            .with_context(|| format!("no {family}"))?;
        let sample = family.samples.first().context("no series")?;
        Ok(sample
            .labels
            .iter()
            .map(|(name, _)| name.as_str())
            .filter(|name| *name != "le")
            .collect())
    }

    /// Returns the bucket bounds of a family's first histogram.
    pub(super) fn bounds_of(&self, family: &str) -> anyhow::Result<Vec<String>> {
        let family = self
            .families
            .get(family)
            .with_context(|| format!("no {family}"))?;
        let mut bounds = Vec::new();
        for sample in &family.samples {
            let Some(bound) = sample.label("le") else {
                break;
            };
            bounds.push(bound.to_owned());
        }
        Ok(bounds)
    }

    /// Checks names and values against promlint's conventions and basic consistency rules.
    pub(super) fn ensure_sane(&self) -> anyhow::Result<()> {
        for (name, family) in &self.families {
            // This gauge keeps Joyride's name because dashboards use it.
            let is_joyrides = name == "coredns_traefik_externals_records_total";
            let is_total = name.ends_with("_total") && !is_joyrides;
            match family.kind.as_str() {
                "counter" => ensure!(is_total, "counter {name} does not end in _total"),
                "gauge" => ensure!(!is_total, "gauge {name} ends in _total"),
                "histogram" => family.ensure_cumulative(name)?,
                kind => bail!("{name} is a {kind}"),
            }
            let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
            ensure!(name.chars().all(is_plain), "{name}");
            let prefixes = ["coredns_", "portolan_", "process_", "external_dns_docker_"];
            ensure!(
                prefixes.iter().any(|prefix| name.starts_with(prefix)),
                "{name}"
            );
            for unit in ["_milliseconds", "_ms", "_kilobytes", "_kb", "_minutes"] {
                ensure!(!name.contains(unit), "{name} is not in base units");
            }
            for sample in &family.samples {
                ensure!(sample.value.is_finite(), "{sample:?}");
                ensure!(
                    family.kind != "counter" || sample.value >= 0.0,
                    "{sample:?}"
                );
                // `le` comes last, as in the Go client.
                let others: Vec<_> = sample
                    .labels
                    .iter()
                    .filter(|(name, _)| name != "le")
                    .collect();
                ensure!(others.is_sorted(), "labels out of order: {sample:?}");
            }
        }
        Ok(())
    }
}

impl MetricFamily {
    /// Checks that the buckets of each histogram are cumulative and match its count.
    fn ensure_cumulative(&self, name: &str) -> anyhow::Result<()> {
        let mut below = 0.0;
        let mut last = String::new();
        for sample in &self.samples {
            let suffix = sample.name.strip_prefix(name).unwrap_or_default();
            match suffix {
                "_bucket" => {
                    ensure!(sample.value >= below, "{sample:?} after {below}");
                    below = sample.value;
                    sample
                        .label("le")
                        .context("no bound")?
                        .clone_into(&mut last);
                }
                "_count" => {
                    ensure!(
                        last == "+Inf" && sample.value.total_cmp(&below).is_eq(),
                        "{sample:?}"
                    );
                    below = 0.0;
                }
                _ => ensure!(suffix == "_sum", "{sample:?}"),
            }
        }
        Ok(())
    }
}

impl MetricSample {
    fn read(line: &str) -> anyhow::Result<Self> {
        let (series, value) = line.rsplit_once(' ').with_context(|| line.to_owned())?;
        let value = value.parse().with_context(|| line.to_owned())?;
        let Some((name, labels)) = series.split_once('{') else {
            return Ok(Self {
                name: series.to_owned(),
                labels: Vec::new(),
                value,
            });
        };
        let labels = labels.strip_suffix('}').with_context(|| line.to_owned())?;
        let labels = labels
            .split("\",")
            .map(|label| {
                let (name, value) = label.split_once("=\"").with_context(|| line.to_owned())?;
                Ok((name.to_owned(), value.trim_end_matches('"').to_owned()))
            })
            .collect::<anyhow::Result<_>>()?;
        Ok(Self {
            name: name.to_owned(),
            labels,
            value,
        })
    }

    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels
            .iter()
            .find(|(label, _)| label == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns whether the sample has all of `labels`.
    fn has(&self, labels: &[(&str, &str)]) -> bool {
        labels
            .iter()
            .all(|(name, value)| self.label(name) == Some(value))
    }

    /// Returns whether the sample's name is valid in `family` of type `kind`.
    fn belongs_to(&self, family: &str, kind: &str) -> bool {
        let suffix = self.name.strip_prefix(family);
        match kind {
            "histogram" => matches!(suffix, Some("_bucket" | "_sum" | "_count")),
            _ => suffix == Some(""),
        }
    }
}
