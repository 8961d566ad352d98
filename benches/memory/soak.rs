//! The memory of two members while containers, devices and settings come and go.
//!
//! The cache and the query log are small, so that they are full early. The pace lets whatever is kept
//! for some minutes expire several times over.

use std::net::Ipv4Addr;
use std::time::Duration;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::pause;

use super::home::{COREFILE, HomeHost};
use crate::options::{Options, PortolanBuild};
use crate::servers::engine::container;
use crate::statistics::mebibytes;
use crate::table::Table;

/// The number of containers that start and end in one round, each with a query from a new device.
const ROUND_SIZE: u32 = 50;

const ROUND_PAUSE: Duration = Duration::from_millis(500);

/// The number of rules and clients that change in turn. A deleted setting keeps its key by design.
const SETTINGS: u32 = 50;

/// The number of equal periods over which the memory is averaged.
const PERIODS: usize = 12;

const MAX_GROWTH_PERCENT: f64 = 1.0;

pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let corefile = COREFILE
        .replace("    querylog\n", "querylog {\nmax_size 256KiB\n}\n")
        .replace("cache {\n", "cache {\nsuccess 1024\ndenial 1024\n");
    let hosts = HomeHost::start_all(build, &corefile, 2)?;
    hosts[0].command("group set kids --offline 21:00-07:00 --time-zone UTC")?;
    let rounds = options.names.unwrap_or(100_000) / ROUND_SIZE;
    let mut samples = [Vec::new(), Vec::new()];
    for round in 0..rounds.max(PERIODS.try_into()?) {
        run_round(&hosts, round)?;
        pause(ROUND_PAUSE);
        for (host, samples) in hosts.iter().zip(&mut samples) {
            samples.push(host.process.anonymous_kib()?);
        }
    }
    let columns = "member | anonymous MiB in each twelfth | growth in the last third | ";
    let mut table = Table::new("memory in a soak", columns);
    for (member, samples) in ["with the containers", "the other"].iter().zip(samples) {
        let means: Vec<_> = samples
            .chunks_exact(samples.len() / PERIODS)
            .map(|period| mebibytes(period.iter().sum::<u64>() / period.len() as u64))
            .collect();
        let growth = 100.0 * (means[PERIODS - 1] / means[PERIODS * 2 / 3 - 1] - 1.0);
        table.judged_row(
            &format!("{member} | {means:.2?} | {growth:.1} %"),
            growth < MAX_GROWTH_PERCENT,
        );
    }
    table.print()
}

fn run_round(hosts: &[HomeHost], round: u32) -> anyhow::Result<()> {
    let hosts: &[HomeHost; 2] = hosts.try_into()?;
    let engine = hosts[0].engine.control();
    let numbers = round * ROUND_SIZE..(round + 1) * ROUND_SIZE;
    let device = |number| Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 0).to_bits() + number);
    for number in numbers.clone() {
        engine.run(container(
            &format!("c{number}"),
            &format!("app{number}.home.arpa"),
        ));
        let client = DnsClient::udp(hosts[0].address).source(device(number).into());
        client.query(&format!("n{number}.example.com"), RecordType::A)?;
    }
    hosts[1].await_container(&format!("app{}.home.arpa", numbers.end - 1))?;
    let key = round % SETTINGS;
    let address = device(numbers.start);
    let lines = match (round / SETTINGS) % 2 {
        0 => [
            format!("block deny ads{key}.example.com"),
            format!("client set tablet{key} {address} --group kids"),
        ],
        _ => [
            format!("block forget ads{key}.example.com"),
            format!("client remove tablet{key}"),
        ],
    };
    for (host, line) in hosts.iter().zip(lines) {
        host.command(&line)?;
    }
    for number in numbers {
        engine.destroy(&format!("c{number}"));
    }
    Ok(())
}
