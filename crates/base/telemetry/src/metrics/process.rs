//! The `process_*` metrics, compatible with those of Go's Prometheus client.
//!
//! Traffic is counted at the IP layer of the network namespace, as Go's client does: summing
//! interfaces would count a packet several times on a host with bridges. Unlike in Go's client,
//! IPv6 is included.

use std::fs;

use prometheus::core::{Collector, Desc};
use prometheus::proto::{MetricFamily, MetricType};
use rustix::param::{clock_ticks_per_second, page_size};

use super::callback::{desc, family};
use super::float;

/// A Prometheus collector for the `process_*` metrics.
pub(super) struct ProcessCollector(Vec<ProcessMetric>);

/// One `process_*` metric without labels, and the function that reads it.
struct ProcessMetric {
    desc: Desc,
    kind: MetricType,
    /// Extracts the value, or returns `None` if the kernel does not provide it.
    value: fn(&ProcSnapshot) -> Option<f64>,
}

/// The process statistics read from `/proc` for one scrape.
struct ProcSnapshot {
    stat: Option<ProcStat>,
    /// The contents of `/proc/self/limits`.
    limits: String,
    /// The bytes received and sent in the process's network namespace, or `None` if the kernel does
    /// not provide them.
    octets: Option<NetworkByteCounts>,
}

/// The fields used from `/proc/self/stat` (`proc_pid_stat(5)`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ProcStat {
    /// User and system CPU time, in clock ticks.
    cpu: u64,
    threads: u64,
    /// The start time of the process, in clock ticks since boot.
    start: u64,
    /// The virtual memory size in bytes.
    virtual_memory: u64,
    /// The resident set size in pages.
    resident: u64,
}

/// The bytes received and sent at the IP layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct NetworkByteCounts {
    received: u64,
    sent: u64,
}

/// The static definition of a process metric: name, help text, type and reader.
type MetricDefinition = (
    &'static str,
    &'static str,
    MetricType,
    fn(&ProcSnapshot) -> Option<f64>,
);

const FAMILIES: &[MetricDefinition] = &[
    (
        "process_cpu_seconds_total",
        "Total user and system CPU time spent in seconds.",
        MetricType::COUNTER,
        |status| Some(seconds(status.stat?.cpu)),
    ),
    (
        "process_open_fds",
        "Number of open file descriptors.",
        MetricType::GAUGE,
        |_| open_files().map(float),
    ),
    (
        "process_max_fds",
        "Maximum number of open file descriptors.",
        MetricType::GAUGE,
        |status| limit(&status.limits, "Max open files").map(float),
    ),
    (
        "process_virtual_memory_bytes",
        "Virtual memory size in bytes.",
        MetricType::GAUGE,
        |status| Some(float(status.stat?.virtual_memory)),
    ),
    (
        "process_virtual_memory_max_bytes",
        "Maximum amount of virtual memory available in bytes.",
        MetricType::GAUGE,
        |status| limit(&status.limits, "Max address space").map(float),
    ),
    (
        "process_resident_memory_bytes",
        "Resident memory size in bytes.",
        MetricType::GAUGE,
        |status| {
            let page = u64::try_from(page_size()).ok()?;
            Some(float(status.stat?.resident.saturating_mul(page)))
        },
    ),
    (
        "process_start_time_seconds",
        "Start time of the process since unix epoch in seconds.",
        MetricType::GAUGE,
        |status| {
            let host = fs::read_to_string("/proc/stat").ok()?;
            Some(float(boot_time(&host)?) + seconds(status.stat?.start))
        },
    ),
    (
        "process_threads",
        "Number of OS threads in the process.",
        MetricType::GAUGE,
        |status| Some(float(status.stat?.threads)),
    ),
    (
        "process_network_receive_bytes_total",
        "Number of bytes received by the process over the network.",
        MetricType::COUNTER,
        |status| Some(float(status.octets?.received)),
    ),
    (
        "process_network_transmit_bytes_total",
        "Number of bytes sent by the process over the network.",
        MetricType::COUNTER,
        |status| Some(float(status.octets?.sent)),
    ),
];

impl ProcessCollector {
    pub(super) fn new() -> prometheus::Result<Self> {
        let families = FAMILIES.iter().map(|(name, help, kind, value)| {
            Ok(ProcessMetric {
                desc: desc(name, help)?,
                kind: *kind,
                value: *value,
            })
        });
        families.collect::<prometheus::Result<_>>().map(Self)
    }
}

impl Collector for ProcessCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.0.iter().map(|family| &family.desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let stat = fs::read_to_string("/proc/self/stat").ok();
        let status = ProcSnapshot {
            stat: stat.as_deref().and_then(ProcStat::parse),
            limits: fs::read_to_string("/proc/self/limits").unwrap_or_default(),
            octets: octets(),
        };
        let families = self.0.iter().filter_map(|found| {
            let value = (found.value)(&status)?;
            Some(family(&found.desc, found.kind, value))
        });
        families.collect()
    }
}

impl ProcStat {
    /// Reads `/proc/self/stat`.
    fn parse(stat: &str) -> Option<Self> {
        // The program name may contain anything, including a parenthesis.
        let (_, fields) = stat.rsplit_once(')')?;
        let fields: Vec<&str> = fields.split_whitespace().collect();
        // The first field after the name is field 3.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        Some(Self {
            cpu: field(14)?.saturating_add(field(15)?),
            threads: field(20)?,
            start: field(22)?,
            virtual_memory: field(23)?,
            resident: field(24)?,
        })
    }
}

/// Converts clock ticks to seconds.
fn seconds(ticks: u64) -> f64 {
    float(ticks) / float(clock_ticks_per_second())
}

/// Counts the open file descriptors, excluding the one used to list them.
fn open_files() -> Option<u64> {
    let open = fs::read_dir("/proc/self/fd").ok()?.count();
    u64::try_from(open.saturating_sub(1)).ok()
}

/// Parses the boot time from `/proc/stat`, as Unix time in seconds.
fn boot_time(stat: &str) -> Option<u64> {
    let mut lines = stat.lines();
    let time = lines.find_map(|line| line.strip_prefix("btime "))?;
    time.trim().parse().ok()
}

/// Returns the combined IPv4 and IPv6 traffic, or `None` if the kernel does not provide it.
fn octets() -> Option<NetworkByteCounts> {
    let ipv4 = fs::read_to_string("/proc/self/net/netstat").ok();
    let ipv4 = ipv4.as_deref().and_then(ipv4_octets)?;
    // The file is absent where IPv6 is disabled.
    let ipv6 = fs::read_to_string("/proc/self/net/snmp6").ok();
    let ipv6 = ipv6.as_deref().and_then(ipv6_octets);
    let ipv6 = ipv6.unwrap_or(NetworkByteCounts {
        received: 0,
        sent: 0,
    });
    Some(NetworkByteCounts {
        received: ipv4.received.saturating_add(ipv6.received),
        sent: ipv4.sent.saturating_add(ipv6.sent),
    })
}

/// Reads `/proc/net/netstat`: a line of names, then a line of values, for each
/// group.
fn ipv4_octets(netstat: &str) -> Option<NetworkByteCounts> {
    let mut group = netstat
        .lines()
        .filter_map(|line| line.strip_prefix("IpExt:"));
    let names = group.next()?.split_whitespace();
    let values: Vec<&str> = group.next()?.split_whitespace().collect();
    let (mut received, mut sent) = (None, None);
    for (name, value) in names.zip(values) {
        match name {
            "InOctets" => received = value.parse().ok(),
            "OutOctets" => sent = value.parse().ok(),
            _ => {}
        }
    }
    Some(NetworkByteCounts {
        received: received?,
        sent: sent?,
    })
}

/// Reads `/proc/net/snmp6`: a name and a value on each line.
fn ipv6_octets(snmp6: &str) -> Option<NetworkByteCounts> {
    let value = |name: &str| {
        let mut words = snmp6.lines().map(str::split_whitespace);
        let mut line = words.find(|line| line.clone().next() == Some(name))?;
        line.nth(1)?.parse().ok()
    };
    Some(NetworkByteCounts {
        received: value("Ip6InOctets")?,
        sent: value("Ip6OutOctets")?,
    })
}

/// Parses a soft limit from `/proc/self/limits`. Unlimited is `u64::MAX`, as in Go's client.
fn limit(limits: &str, name: &str) -> Option<u64> {
    let mut lines = limits.lines();
    let line = lines.find_map(|line| line.strip_prefix(name))?;
    match line.split_whitespace().next()? {
        "unlimited" => Some(u64::MAX),
        limit => limit.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_octets_are_found_by_name() {
        let netstat = "TcpExt: SyncookiesSent InOctets OutOctets\n\
                       TcpExt: 0 7 8\n\
                       IpExt: InNoRoutes InOctets OutOctets InMcastOctets\n\
                       IpExt: 1 2300 4500 6\n";

        assert_eq!(
            ipv4_octets(netstat),
            Some(NetworkByteCounts {
                received: 2300,
                sent: 4500
            })
        );
    }

    #[test]
    fn ipv6_octets_are_found_by_name() {
        let snmp6 = "Ip6InReceives   \t12\nIp6InOctets  \t345\nIp6OutOctets\t67\n";

        assert_eq!(
            ipv6_octets(snmp6),
            Some(NetworkByteCounts {
                received: 345,
                sent: 67
            })
        );
    }

    #[test]
    fn missing_or_malformed_counters_give_none() {
        let cases = [
            "",
            "IpExt: InOctets",
            "IpExt: InOctets\nIpExt: 1\n",
            "IpExt: a\nIpExt: b\n",
        ];
        for netstat in cases {
            assert_eq!(ipv4_octets(netstat), None, "{netstat:?}");
        }
        assert_eq!(ipv6_octets("Ip6InOctets 5\n"), None);
        assert_eq!(ipv6_octets("Ip6InOctets 5\nIp6OutOctets x\n"), None);
    }

    #[test]
    fn the_address_space_may_be_unlimited() {
        let head = "Limit                     Soft Limit           Hard Limit           Units\n";
        let cases = [
            (
                "Max address space         unlimited            unlimited    bytes\n",
                Some(u64::MAX),
            ),
            (
                "Max address space         1048576              unlimited    bytes\n",
                Some(1 << 20),
            ),
            (
                "Max file locks            5                    5            locks\n",
                None,
            ),
        ];
        for (line, expected) in cases {
            assert_eq!(
                limit(&format!("{head}{line}"), "Max address space"),
                expected,
                "{line}"
            );
        }
    }

    #[test]
    fn a_program_may_have_any_name() {
        let fields = "S 1 2 3 4 5 6 7 8 9 10 150 50 0 0 20 0 12 0 777 4096000 55 0 0";
        for name in ["(portolan)", "(a) b (c)"] {
            let stat = ProcStat::parse(&format!("42 {name} {fields}"));
            let expected = ProcStat {
                cpu: 200,
                threads: 12,
                start: 777,
                virtual_memory: 4_096_000,
                resident: 55,
            };
            assert_eq!(stat, Some(expected), "{name}");
        }
        assert_eq!(ProcStat::parse("42 (portolan) S 1 2"), None);
    }

    #[test]
    fn the_boot_time_is_parsed() {
        assert_eq!(
            boot_time("cpu 1 2\nbtime 1766449900\n"),
            Some(1_766_449_900)
        );
        assert_eq!(boot_time("cpu 1 2\n"), None);
    }
}
