//! The `process_*` metrics, compatible with those of Go's Prometheus client.
//!
//! Traffic is counted at the IP layer of the network namespace, as Go's client does: summing
//! interfaces would count a packet several times on a host with bridges. Unlike in Go's client,
//! IPv6 is included.

use std::fs;

use prometheus::core::{Collector, Desc};
use prometheus::proto::{MetricFamily, MetricType};
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

use super::callback::{desc, family};
use super::float;

/// A Prometheus collector for the `process_*` metrics, with a description for each of [`METRICS`].
pub(super) struct ProcessCollector(Vec<Desc>);

/// Reads a value, given the text of `/proc/self/stat`. Returns `None` if the kernel lacks it.
type MetricReader = fn(&str) -> Option<f64>;

/// The name, help text and reader of each metric. The names of counters end in `_total`.
const METRICS: &[(&str, &str, MetricReader)] = &[
    (
        "process_cpu_seconds_total",
        "Total user and system CPU time spent in seconds.",
        |stat| Some(seconds(field(stat, UTIME)? + field(stat, STIME)?)),
    ),
    (
        "process_open_fds",
        "Number of open file descriptors.",
        |_| open_files().map(float),
    ),
    (
        "process_max_fds",
        "Maximum number of open file descriptors.",
        |_| Some(soft_limit(Resource::Nofile)),
    ),
    (
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes.",
        |stat| field(stat, VSIZE),
    ),
    (
        "process_virtual_memory_max_bytes",
        "Maximum amount of virtual memory available in bytes.",
        |_| Some(soft_limit(Resource::As)),
    ),
    (
        "process_resident_memory_bytes",
        "Resident memory size in bytes.",
        |stat| Some(field(stat, RSS)? * float(u64::try_from(page_size()).ok()?)),
    ),
    (
        "process_start_time_seconds",
        "Start time of the process since unix epoch in seconds.",
        |stat| Some(named(&read("stat"), "btime")? + seconds(field(stat, STARTTIME)?)),
    ),
    (
        "process_threads",
        "Number of OS threads in the process.",
        |stat| field(stat, NUM_THREADS),
    ),
    (
        "process_network_receive_bytes_total",
        "Number of bytes received by the process over the network.",
        |_| traffic("InOctets"),
    ),
    (
        "process_network_transmit_bytes_total",
        "Number of bytes sent by the process over the network.",
        |_| traffic("OutOctets"),
    ),
];

// The numbers of the fields in `proc_pid_stat(5)`.
const UTIME: usize = 14;
const STIME: usize = 15;
const NUM_THREADS: usize = 20;
const STARTTIME: usize = 22;
const VSIZE: usize = 23;
const RSS: usize = 24;

impl ProcessCollector {
    pub(super) fn new() -> prometheus::Result<Self> {
        METRICS
            .iter()
            .map(|(name, help, _)| desc(name, help))
            .collect::<prometheus::Result<_>>()
            .map(Self)
    }
}

impl Collector for ProcessCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.0.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let stat = read("self/stat");
        self.0
            .iter()
            .zip(METRICS)
            .filter_map(|(desc, (name, _, value))| {
                let kind = if name.ends_with("_total") {
                    MetricType::COUNTER
                } else {
                    MetricType::GAUGE
                };
                Some(family(desc, kind, value(&stat)?))
            })
            .collect()
    }
}

/// Reads a file below `/proc`. A missing one is empty.
fn read(path: &str) -> String {
    fs::read_to_string(format!("/proc/{path}")).unwrap_or_default()
}

fn field(stat: &str, number: usize) -> Option<f64> {
    // Field 2 is the program's name, which may contain anything, including a parenthesis.
    let (_, rest) = stat.rsplit_once(')')?;
    rest.split_whitespace().nth(number - 3)?.parse().ok()
}

/// Returns the number after `name` at the start of a line.
fn named(text: &str, name: &str) -> Option<f64> {
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

fn seconds(ticks: f64) -> f64 {
    ticks / float(clock_ticks_per_second())
}

/// Counts the open file descriptors, excluding the one used to list them.
fn open_files() -> Option<u64> {
    let open = fs::read_dir("/proc/self/fd").ok()?.count();
    u64::try_from(open.saturating_sub(1)).ok()
}

/// Returns a limit. Unlimited is `u64::MAX`, as in Go's client.
fn soft_limit(resource: Resource) -> f64 {
    float(getrlimit(resource).current.unwrap_or(u64::MAX))
}

/// Returns the sum of a counter for IPv4 and, unless it is disabled, for IPv6.
fn traffic(counter: &str) -> Option<f64> {
    let ipv6 = named(&read("self/net/snmp6"), &format!("Ip6{counter}"));
    Some(ipv4_counter(&read("self/net/netstat"), counter)? + ipv6.unwrap_or(0.0))
}

/// Reads `/proc/net/netstat`, which has a line of names and a line of values for each group.
fn ipv4_counter(netstat: &str, counter: &str) -> Option<f64> {
    let mut group = netstat.lines().filter(|line| line.starts_with("IpExt:"));
    let column = group
        .next()?
        .split_whitespace()
        .position(|name| name == counter)?;
    group.next()?.split_whitespace().nth(column)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_found_by_name() {
        let netstat = "TcpExt: InOctets\nTcpExt: 7\nIpExt: InNoRoutes InOctets\nIpExt: 1 2300\n";
        assert_eq!(ipv4_counter(netstat, "InOctets"), Some(2300.0));
        let snmp6 = "Ip6InReceives   \t12\nIp6InOctets  \t345\n";
        assert_eq!(named(snmp6, "Ip6InOctets"), Some(345.0));
    }

    #[test]
    fn missing_or_malformed_counters_give_none() {
        for text in ["", "IpExt: In", "IpExt: In\nIpExt: x\n", "In x\nInOctets 5"] {
            assert_eq!((ipv4_counter(text, "In"), named(text, "In")), (None, None));
        }
    }

    #[test]
    fn a_program_may_have_any_name() {
        let stat = "42 (a) b (c) S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 12 0 777 4096 55 0 0";
        let fields = [UTIME, STIME, NUM_THREADS, STARTTIME, VSIZE, RSS];
        assert_eq!(
            fields.map(|number| field(stat, number)),
            [150.0, 50.0, 12.0, 777.0, 4096.0, 55.0].map(Some)
        );
        assert_eq!(field("42 (portolan) S 1 2", RSS), None);
    }
}
