//! The cost of the guests of a Proxmox cluster, for the server and for the cluster.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::proxmox::{FakeGuest, FakeProxmox, ProxmoxDelays};
use portolan_testkit::wait::{clock, pause};

use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::mebibytes;
use crate::table::Table;

/// One way to run the scenario.
struct Part {
    name: &'static str,
    delays: Option<ProxmoxDelays>,
    counts: &'static [u32],
    /// The time over which the requests of the idle server are counted.
    idle_time: Duration,
}

const PARTS: [Part; 3] = [
    Part {
        name: "instant",
        delays: None,
        counts: &[30, 300, 3_000],
        idle_time: Duration::from_mins(1),
    },
    Part {
        name: "delayed",
        delays: Some(ProxmoxDelays::REAL),
        counts: &[30, 300, 3_000],
        idle_time: Duration::from_mins(1),
    },
    // This is long enough for two more visits of each guest.
    Part {
        name: "idle",
        delays: Some(ProxmoxDelays::REAL),
        counts: &[30],
        idle_time: Duration::from_mins(33),
    },
];

/// The longest wait for one name.
const NAME_TIMEOUT: Duration = Duration::from_mins(30);

const DAY: Duration = Duration::from_hours(24);

pub(crate) fn parts() -> Vec<&'static str> {
    PARTS.iter().map(|part| part.name).collect()
}

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let mut table = Table::new(
        "guests of Proxmox, half of them VMs with an agent",
        "part | guests | s to all names | requests until then | idle requests a day | \
         resident MiB",
    );
    table.note("For 30 idle guests, the target is 15,000 requests a day.".into());
    table.note("Only the part idle lasts long enough to count the rare visits of guests.".into());
    for part in PARTS.iter().filter(|part| options.has_part(part.name)) {
        let counts = options
            .names
            .map_or_else(|| part.counts.to_vec(), |count| vec![count]);
        let idle_time = options
            .milliseconds
            .map_or(part.idle_time, |time| Duration::from_millis(time.into()));
        for count in counts {
            let figures = measure(build, count, part.delays.unwrap_or_default(), idle_time)?;
            table.row(format!("{} | {count} | {figures}", part.name));
        }
    }
    table.print()
}

/// Returns the figures of one row.
fn measure(
    build: &PortolanBuild,
    count: u32,
    delays: ProxmoxDelays,
    idle_time: Duration,
) -> anyhow::Result<String> {
    let proxmox = FakeProxmox::start()?;
    proxmox.set_delays(delays);
    for number in 0..count {
        proxmox.put(guest(number));
    }
    let command = proxmox.variables().iter().fold(
        ServerCommand::portolan(build, ".", "proxmox\n"),
        |command, (name, value)| command.env(name, value),
    );

    let started = clock();
    let server = command.start()?;
    (0..count).try_for_each(|number| await_name(&server, number))?;
    let start_time = started.elapsed().as_secs_f64();
    let start_requests = proxmox.requests("").len();

    pause(idle_time);
    let idle_requests = u32::try_from(proxmox.requests("").len() - start_requests)?;
    let daily_requests = f64::from(idle_requests) * DAY.div_duration_f64(idle_time);
    let memory = mebibytes(server.resident_kib()?);
    Ok(format!(
        "{start_time:.1} | {start_requests} | {daily_requests:.0} | {memory:.1}"
    ))
}

fn guest(number: u32) -> FakeGuest {
    let id = 100 + number;
    let name = format!("guest{number}");
    let guest = if number.is_multiple_of(2) {
        FakeGuest::container(id, &name)
    } else {
        FakeGuest::vm(id, &name)
    };
    guest.uptime(DAY).address(&address(number).to_string())
}

fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a01_0001 + number)
}

fn await_name(server: &MeasuredServer, number: u32) -> anyhow::Result<()> {
    let name = format!("guest{number}.home.arpa");
    let started = clock();
    while !server.resolves(&name, address(number)) {
        ensure!(started.elapsed() < NAME_TIMEOUT, "{name} is not served");
        pause(Duration::from_millis(20));
    }
    Ok(())
}
