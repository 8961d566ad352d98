//! Measurements of single features: their memory, disk space and search time, dynamic updates, and
//! answers from etcd. They are taken only for the first Portolan binary.

#[path = "resources/etcd.rs"]
mod etcd;
#[path = "resources/history.rs"]
mod history;
#[path = "resources/lists.rs"]
mod lists;
#[path = "resources/updates.rs"]
mod updates;

use std::time::Duration;

use portolan_testkit::wait::pause;

use crate::features::ForwarderFeature;
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::QueryBenchOptions;
use crate::servers::{BenchServer, PortolanVariant, ServerPlacement, ServerRole};
use crate::{load, servers};

/// A measurement of the resources that a feature takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResourceScenario {
    /// The memory of a block list, at rest and while it is replaced.
    ListMemory,
    /// The memory, disk space and search time of the query history.
    HistorySize,
    /// The memory of forwarded zones.
    ForwardMemory,
    /// The rate and latency of durable dynamic updates.
    Updates,
    /// The cost of answers from etcd's keys.
    Etcd,
}

/// The figures of one resource scenario.
pub(crate) struct ResourceResults {
    pub(crate) title: String,
    pub(crate) figures: Vec<ResourceFigure>,
    /// Whether the table has a column for each quantity, rather than a row for each figure.
    has_columns: bool,
}

/// One measured quantity of one server.
pub(crate) struct ResourceFigure {
    pub(crate) server: String,
    /// The quantity with its unit, as one of the constants below.
    pub(crate) quantity: &'static str,
    pub(crate) value: f64,
}

/// Starts caching forwarders in front of one upstream.
struct ForwarderFactory<'a> {
    options: &'a QueryBenchOptions,
    names: NameSet,
    upstream: BenchServer,
}

impl ResourceScenario {
    pub(crate) const ALL: [Self; 5] = [
        Self::ListMemory,
        Self::HistorySize,
        Self::ForwardMemory,
        Self::Updates,
        Self::Etcd,
    ];

    /// Returns the scenario's name on the command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::ListMemory => "blocklist-size",
            Self::HistorySize => "querylog-size",
            Self::ForwardMemory => "forwards-size",
            Self::Updates => "updates",
            Self::Etcd => "etcd",
        }
    }

    /// Describes the requirements of the scenario, which is skipped if one is missing.
    pub(crate) fn requirements(self) -> &'static str {
        match self {
            Self::ListMemory | Self::HistorySize | Self::ForwardMemory => "knotd",
            Self::Updates => "dnsperf, root privileges, and a TMPDIR that is on a disk",
            Self::Etcd => "etcd and etcdctl",
        }
    }

    /// Takes the measurements. Returns `None` if one of the requirements is missing.
    pub(crate) fn run(
        self,
        options: &QueryBenchOptions,
    ) -> anyhow::Result<Option<ResourceResults>> {
        let measure = match self {
            Self::ListMemory => lists::measure_block_list,
            Self::HistorySize => history::measure,
            Self::ForwardMemory => lists::measure_forwarded_zones,
            Self::Updates => return updates::measure(options),
            Self::Etcd => return etcd::measure(options),
        };
        let names = NameSet::new(options.names);
        let Some(upstream) = servers::knot(&names, ServerPlacement::on(CpuAffinity::First))? else {
            return Ok(None);
        };
        let (name, address) = names.sample();
        upstream.await_answer(&name, address)?;
        let factory = ForwarderFactory {
            options,
            names,
            upstream,
        };
        measure(&factory).map(Some)
    }
}

impl ResourceResults {
    fn new(title: String) -> Self {
        Self {
            title,
            figures: Vec::new(),
            has_columns: false,
        }
    }

    /// Creates results in which every server has the same quantities.
    fn with_columns(title: String) -> Self {
        Self {
            has_columns: true,
            ..Self::new(title)
        }
    }

    fn add(&mut self, server: &BenchServer, quantity: &'static str, value: f64) {
        self.add_row(server.name(), [(quantity, value)]);
    }

    fn add_row(&mut self, server: &str, figures: impl IntoIterator<Item = (&'static str, f64)>) {
        for (quantity, value) in figures {
            self.figures.push(ResourceFigure {
                server: server.to_owned(),
                quantity,
                value,
            });
        }
    }

    /// Renders the figures as a Markdown table.
    pub(crate) fn table(&self) -> String {
        if self.has_columns {
            return self.table_with_columns();
        }
        let head = format!(
            "\n## {}\n\n| server | quantity | value |\n|---|---|---|\n",
            self.title
        );
        let rows = self.figures.iter();
        let rows =
            rows.map(|it| format!("| {} | {} | {:.1} |\n", it.server, it.quantity, it.value));
        [head].into_iter().chain(rows).collect()
    }

    /// Renders a row for each server, with three digits or more for values from 1.
    fn table_with_columns(&self) -> String {
        let mut text = format!("\n## {}\n\n", self.title);
        let rows = self.figures.chunk_by(|a, b| a.server == b.server);
        for (index, row) in rows.enumerate() {
            if index == 0 {
                let quantities: Vec<_> = row.iter().map(|it| it.quantity).collect();
                let rule = "---|".repeat(row.len());
                text += &format!("| server | {} |\n|---|{rule}\n", quantities.join(" | "));
            }
            let values = row.iter().map(|it| match it.value {
                0.0 | 100.0.. => format!("{:.0}", it.value),
                10.0.. => format!("{:.1}", it.value),
                _ => format!("{:.2}", it.value),
            });
            let server = row.first().map(|it| it.server.clone());
            let cells: Vec<_> = server.into_iter().chain(values).collect();
            text += &format!("| {} |\n", cells.join(" | "));
        }
        text
    }
}

impl ForwarderFactory<'_> {
    /// Starts the server `name` and waits until it answers. Returns `None` for a peer that is not
    /// selected or not installed.
    fn start(
        &self,
        name: &str,
        feature: Option<ForwarderFeature>,
    ) -> anyhow::Result<Option<BenchServer>> {
        let cache_size = self.names.count().saturating_mul(4);
        let role = ServerRole::Forwarder(self.upstream.address().port(), cache_size);
        let placement = ServerPlacement {
            feature,
            ..ServerPlacement::on(CpuAffinity::Second)
        };
        let server = match (name, self.options.builds.first()) {
            (servers::PORTOLAN, Some(build)) => Some(servers::portolan(
                build,
                role,
                placement,
                PortolanVariant::Default,
            )?),
            (servers::DNSMASQ, _) if self.options.has_peer(name) => {
                servers::dnsmasq(role, placement)?
            }
            (servers::UNBOUND, _) if self.options.has_peer(name) => {
                servers::unbound(role, placement)?
            }
            _ => None,
        };
        if let Some(server) = &server {
            let (name, address) = self.names.sample();
            server.await_answer(&name, address)?;
        }
        Ok(server)
    }
}

/// Returns a server's anonymous memory in bytes, once it has had the time to free what it no longer
/// needs.
fn settled_bytes(server: &BenchServer) -> anyhow::Result<f64> {
    pause(SETTLING_TIME);
    Ok(load::number(server.process.anonymous_kib()?) * 1024.0)
}

const SETTLING_TIME: Duration = Duration::from_millis(1200);

pub(crate) const BYTES_PER_NAME: &str = "bytes of memory per name";
pub(crate) const LIST_MIB: &str = "MiB of memory for the list";
pub(crate) const REFRESH_MIB: &str = "MiB of peak growth during a refresh";
pub(crate) const REFRESH_QUERIES: &str = "queries sent during a refresh";
pub(crate) const REFRESH_LOST: &str = "queries lost during a refresh";
pub(crate) const BYTES_PER_ZONE: &str = "bytes of memory per zone";
pub(crate) const HISTORY_ENTRIES: &str = "entries in the history";
pub(crate) const MEMORY_PER_QUERY: &str = "bytes of memory per query";
pub(crate) const DISK_PER_QUERY: &str = "bytes on disk per query";
pub(crate) const SEARCH_TIME: &str = "ms for a search that matches nothing";
pub(crate) const UPDATE_RATE: &str = "updates/s";
pub(crate) const WORST_LATENCY: &str = "worst ms";
pub(crate) const ANSWER_COST: &str = "us/answer";
