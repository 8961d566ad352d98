//! A benchmark of the cost of 10,000 targets with TCP checks, and of their effect on local answers.
//! `--binary PATH` measures another binary, and `--seconds N` changes the duration from 30 s.

#![expect(clippy::print_stdout, reason = "figures are for people")]

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::process::{ProcessBuilder, TestProcess, allow_open_files, free_port};
use portolan_testkit::wait::{clock, pause};
use tokio::net::TcpSocket;
use tokio::runtime::{Builder, Handle};

fn main() -> anyhow::Result<()> {
    allow_open_files(4_096)?;
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let _entered = runtime.enter();
    let (port, probes) = listen()?;
    let _silent = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port))?;
    let time = Duration::from_secs(option("--seconds").map_or(Ok(30), |it| it.parse())?);
    println!("Bars for 10,000 targets: 10 % of a core, 50 MB, as many threads as for 10.\n");
    println!(
        "| pools x targets | silent | TCP probes/s | core | peak memory | threads | open files | answer: median | 99 % |"
    );
    println!("|---|---|---|---|---|---|---|---|---|");
    for (pools, size, silent) in [(1, 10, 0), (100, 100, 0), (10_000, 1, 0), (50, 100, 25)] {
        let (server, client) = start(pools, size, silent, port)?;
        // All first probes are sent within one interval.
        pause(Duration::from_secs(10));
        let (began, used) = (clock(), server.processor_time()?);
        probes.store(0, Ordering::Relaxed);
        let count =
            |what| std::fs::read_dir(format!("/proc/{}/{what}", server.pid())).map(Iterator::count);
        let (mut answers, mut files) = (Vec::new(), 0);
        while began.elapsed() < time {
            let asked = clock();
            client.query("local.example.org", RecordType::A)?;
            answers.push(asked.elapsed());
            if answers.len() % 100 == 1 {
                files = files.max(count("fd")?);
            }
            pause(Duration::from_millis(10));
        }
        answers.sort();
        println!(
            "| {pools} x {size} | {} | {:.0} | {:.1} % | {} MiB | {} | {files} | {:.0?} | {:.0?} |",
            silent * size,
            f64::from(probes.load(Ordering::Relaxed)) / time.as_secs_f64(),
            server
                .processor_time()?
                .saturating_sub(used)
                .div_duration_f64(time)
                * 100.0,
            server.peak_kib()? >> 10,
            count("task")?,
            answers[answers.len() / 2],
            answers[answers.len() * 99 / 100],
        );
    }
    Ok(())
}

/// Accepts and counts connections on all addresses. Returns the port and the counter.
fn listen() -> anyhow::Result<(u16, Arc<AtomicU32>)> {
    let (socket, port, probes) = (
        TcpSocket::new_v4()?,
        free_port(),
        Arc::new(AtomicU32::new(0)),
    );
    socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
    let (listener, count) = (socket.listen(4_096)?, Arc::clone(&probes));
    Handle::current().spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::Relaxed);
            Handle::current().spawn(async move { stream.peek(&mut [0]).await });
        }
    });
    Ok((port, probes))
}

/// Starts a server with `pools` pools of `size` targets each. The checks of `silent` of the pools
/// get no response.
fn start(
    pools: u32,
    size: u32,
    silent: u32,
    port: u16,
) -> anyhow::Result<(TestProcess, DnsClient)> {
    let dns = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let mut text = format!(
        ".:{} {{\nbind 127.0.0.1\nhosts /dev/null {{\n192.0.2.1 local.example.org\n}}\n",
        dns.port()
    );
    for pool in 0..pools {
        let targets =
            (0..size).map(|it| format!(" {}", Ipv4Addr::from_bits(0x7f10_0000 + pool * size + it)));
        let kind = if pool % 2 == 0 && pool / 2 < silent {
            "dns"
        } else {
            "tcp"
        };
        text += &format!(
            "pool p{pool}.example.org {{\ntarget{}\ncheck {kind} {port}\n}}\n",
            targets.collect::<String>()
        );
    }
    let binary = option("--binary").unwrap_or_else(|| env!("CARGO_BIN_EXE_portolan").to_owned());
    let server = ProcessBuilder::new(std::fs::canonicalize(binary)?)
        .corefile(&(text + "}"))
        .start()?;
    server.wait_for_line("Portolan-")?;
    Ok((server, DnsClient::udp(dns)))
}

/// Returns the value of the command-line option `name`.
fn option(name: &str) -> Option<String> {
    std::env::args().skip_while(|it| it != name).nth(1)
}
