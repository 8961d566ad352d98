//! Measurements of single features: their memory, disk space and search time, dynamic updates, and
//! answers from etcd. They are taken only for the first Portolan binary.

mod etcd;
mod history;
mod lists;
mod updates;

use std::time::Duration;

use portolan_testkit::wait::pause;

use super::{NAMES, setup};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::Options;
use crate::servers::features::ForwarderFeature;
use crate::servers::{
    MeasuredServer, PORTOLAN, PortolanVariant, ServerPlacement, ServerRole, start_peer,
    start_portolan,
};
use crate::table::Table;

type Measurement = fn(&Options) -> anyhow::Result<ResourceResults>;

/// The measurements, by their names on the command line.
pub(crate) const RESOURCE_PARTS: [(&str, Measurement); 6] = [
    ("blocklist-size", lists::measure_block_list),
    ("querylog-size", history::measure),
    ("forwards-size", lists::measure_forwarded_zones),
    ("updates", updates::measure),
    ("updates-size", updates::measure_memory),
    ("etcd", etcd::measure),
];

/// The figures of one resource part.
pub(crate) struct ResourceResults {
    title: String,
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
    options: &'a Options,
    names: NameSet,
    upstream: MeasuredServer,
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

    fn add(&mut self, server: &MeasuredServer, quantity: &'static str, value: f64) {
        self.add_row(&server.name, [(quantity, value)]);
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

    pub(crate) fn table(&self) -> Table {
        if self.has_columns {
            return self.table_with_columns();
        }
        let mut table = Table::new(&self.title, "server | quantity | value");
        for figure in &self.figures {
            let server = &figure.server;
            let quantity = figure.quantity;
            table.row(format!("{server} | {quantity} | {:.1}", figure.value));
        }
        table
    }

    /// Returns a table with a row for each server, and three digits or more for values from 1.
    fn table_with_columns(&self) -> Table {
        let rows = || self.figures.chunk_by(|a, b| a.server == b.server);
        let quantities: Vec<_> = rows().take(1).flatten().map(|it| it.quantity).collect();
        let mut table = Table::new(&self.title, &format!("server | {}", quantities.join(" | ")));
        for row in rows() {
            let values = row.iter().map(|figure| match figure.value {
                0.0 | 100.0.. => format!(" | {:.0}", figure.value),
                10.0.. => format!(" | {:.1}", figure.value),
                _ => format!(" | {:.2}", figure.value),
            });
            table.row(row[0].server.clone() + &values.collect::<String>());
        }
        table
    }
}

impl<'a> ForwarderFactory<'a> {
    /// Starts the upstream.
    fn new(options: &'a Options) -> anyhow::Result<Self> {
        let names = NameSet::new(options.names.unwrap_or(NAMES));
        Ok(Self {
            options,
            upstream: setup::start_upstream(&names)?,
            names,
        })
    }

    /// Returns whether `name` is Portolan or a selected peer.
    fn is_selected(&self, name: &str) -> bool {
        name == PORTOLAN || self.options.has_peer(name)
    }

    /// Starts the server `name` and waits until it answers.
    fn start(
        &self,
        name: &str,
        feature: Option<ForwarderFeature>,
    ) -> anyhow::Result<MeasuredServer> {
        let role = ServerRole::Forwarder(self.upstream.address.port(), self.names.count() * 4);
        let placement = ServerPlacement {
            feature,
            ..ServerPlacement::on(CpuAffinity::Second)
        };
        let build = self.options.first_build();
        let server = match name {
            PORTOLAN => start_portolan(build, role, placement, PortolanVariant::Default)?,
            _ => start_peer(name, role, placement)?,
        };
        let (name, address) = self.names.sample();
        server.await_answer(&name, address)?;
        Ok(server)
    }
}

/// Returns a server's anonymous memory in bytes, once it has had the time to free what it no longer
/// needs.
fn settled_bytes(server: &MeasuredServer) -> anyhow::Result<f64> {
    pause(SETTLING_TIME);
    Ok(server.process.anonymous_kib()? as f64 * 1024.0)
}

const SETTLING_TIME: Duration = Duration::from_millis(1200);

/// Returns the number of rounds for updates and etcd, and their duration in milliseconds. They are
/// longer than those of queries, because some servers take 100 ms for a response.
fn long_rounds(options: &Options) -> (u32, u32) {
    (
        options.rounds.unwrap_or(7),
        options.milliseconds.unwrap_or(700),
    )
}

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
