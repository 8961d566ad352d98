//! The CPU time of an answer from etcd's keys, and the time and memory that a copy of them takes.

use portolan_testkit::wait::clock;

use super::{ANSWER_COST, ResourceResults, long_rounds};
use crate::load::spec::{LoadShape, LoadSpec, NameSelection};
use crate::load::{self, RoundSample};
use crate::machine::CpuAffinity;
use crate::names::NameSet;
use crate::options::Options;
use crate::servers::{COREDNS, MeasuredServer, ServerPlacement, etcd};
use crate::statistics::{self, mebibytes, microseconds};

/// A DNS server that answers from etcd, with its measurements so far.
struct ReaderSeries {
    server: MeasuredServer,
    /// The time from the start of the server to its first correct answer, in milliseconds.
    start_time: f64,
    samples: Vec<RoundSample>,
    /// The CPU time of etcd per answer in each round, in microseconds.
    etcd_costs: Vec<f64>,
}

/// Queries the servers in alternating rounds.
pub(super) fn measure(options: &Options) -> anyhow::Result<ResourceResults> {
    let names = NameSet::new(options.names.unwrap_or(100_000));
    let etcd = etcd::start(&names, ServerPlacement::on(CpuAffinity::Second))?;
    let (sample, address) = names.sample();
    let mut all = Vec::new();
    for name in etcd::READERS {
        if name == COREDNS && !options.has_peer(name) {
            continue;
        }
        let start = clock();
        let placement = ServerPlacement::on(CpuAffinity::First);
        let server = etcd::start_reader(name, options.first_build(), &etcd, placement)?;
        server.await_answer(&sample, address)?;
        all.push(ReaderSeries {
            server,
            start_time: statistics::milliseconds(start.elapsed()),
            samples: Vec::new(),
            etcd_costs: Vec::new(),
        });
    }
    let (rounds, milliseconds) = long_rounds(options);
    // Round 0 is the warm-up.
    for round in 0..=rounds {
        for series in load::in_turn(&mut all, round) {
            let run = LoadSpec {
                server: series.server.address,
                shape: LoadShape::Many,
                selection: NameSelection::Verified(names.count()),
                edns: false,
                milliseconds,
            };
            let before = etcd.processor_time()?;
            let sample = load::measure(&series.server, &run, CpuAffinity::Second)?;
            let used = etcd.processor_time()?.saturating_sub(before);
            if round > 0 {
                let etcd_cost = microseconds(used) / sample.responses;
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
        results.add_row(&series.server.name, series.figures()?);
    }
    Ok(results)
}

impl ReaderSeries {
    /// Returns the quantities of the server's row, with their values.
    fn figures(&self) -> anyhow::Result<[(&'static str, f64); 7]> {
        let median =
            |value: fn(&RoundSample) -> f64| statistics::median(self.samples.iter().map(value));
        let process = &self.server.process;
        Ok([
            (ANSWER_COST, median(|it| it.cost)),
            (
                "etcd us/answer",
                statistics::median(self.etcd_costs.clone()),
            ),
            ("qps", median(|it| it.qps)),
            ("lost %", median(|it| it.lost)),
            ("ms to the first answer", self.start_time),
            ("MiB", mebibytes(process.resident_kib()?)),
            ("peak MiB", mebibytes(process.peak_kib()?)),
        ])
    }
}
