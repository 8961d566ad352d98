//! The CPU time of an answer from etcd's keys, and the time and memory that a copy of them takes.

use portolan_testkit::wait::clock;

use super::{ANSWER_COST, ResourceResults};
use crate::load::RoundSample;
use crate::load_spec::{LoadShape, LoadSpec, NameSelection};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::QueryBenchOptions;
use crate::servers::{BenchServer, ETCD_READERS, ServerPlacement};
use crate::{account, load, report, servers};

/// A DNS server that answers from etcd, with its measurements so far.
struct ReaderSeries {
    server: BenchServer,
    /// The time from the start of the server to its first correct answer, in milliseconds.
    start_time: f64,
    samples: Vec<RoundSample>,
    /// The CPU time of etcd per answer in each round, in microseconds.
    etcd_costs: Vec<f64>,
}

/// Queries the servers in alternating rounds. Returns `None` if etcd is not installed.
pub(super) fn measure(options: &QueryBenchOptions) -> anyhow::Result<Option<ResourceResults>> {
    let names = NameSet::new(options.keys);
    let Some(etcd) = servers::etcd(&names, ServerPlacement::on(CpuAffinity::Second))? else {
        return Ok(None);
    };
    let (sample, address) = names.sample();
    let mut all = Vec::new();
    for name in ETCD_READERS {
        let (start, placement) = (clock(), ServerPlacement::on(CpuAffinity::First));
        if let Some(server) = servers::etcd_reader(name, &etcd, placement, options)? {
            server.await_answer(&sample, address)?;
            all.push(ReaderSeries {
                server,
                start_time: start.elapsed().as_secs_f64() * 1e3,
                samples: Vec::new(),
                etcd_costs: Vec::new(),
            });
        }
    }
    // Round 0 is the warm-up.
    for round in 0..=options.rounds {
        let start = usize::try_from(round)? % all.len();
        let (last, first) = all.split_at_mut(start);
        for series in first.iter_mut().chain(last) {
            let run = LoadSpec {
                server: series.server.address(),
                shape: LoadShape::Many,
                selection: NameSelection::Verified(names.count()),
                edns: false,
                milliseconds: u64::from(options.milliseconds),
            };
            let before = account::processor_time(etcd.pid())?;
            let sample = load::measure(&series.server, &run, CpuAffinity::Second)?;
            let used = account::processor_time(etcd.pid())?.saturating_sub(before);
            if round > 0 {
                let etcd_cost = used.as_secs_f64() * 1e6 / sample.responses;
                series.etcd_costs.push(etcd_cost);
                series.samples.push(sample);
            }
        }
    }
    let title = format!(
        "answers from {} keys in etcd, 192 sockets with one query each",
        names.count()
    );
    let mut results = ResourceResults::with_columns(title);
    for series in &all {
        results.add_row(series.server.name(), series.figures()?);
    }
    Ok(Some(results))
}

impl ReaderSeries {
    /// Returns the quantities of the server's row, with their values.
    fn figures(&self) -> anyhow::Result<[(&'static str, f64); 7]> {
        let median =
            |value: fn(&RoundSample) -> f64| report::median(self.samples.iter().map(value));
        let process = &self.server.process;
        Ok([
            (ANSWER_COST, median(|it| it.cost)),
            ("etcd us/answer", report::median(self.etcd_costs.clone())),
            ("qps", median(|it| it.qps)),
            ("lost %", median(|it| it.lost)),
            ("ms to the first answer", self.start_time),
            ("MiB", report::mebibytes(process.resident_kib()?)),
            ("peak MiB", report::mebibytes(process.peak_kib()?)),
        ])
    }
}
