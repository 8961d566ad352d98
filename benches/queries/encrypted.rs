//! Clients that encrypt: dnsperf for queries, OpenSSL for handshakes.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::process::clock;
use tempfile::NamedTempFile;

use crate::generator::Counts;
use crate::names::Names;

/// What a server speaks beside plain DNS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encryption {
    /// DNS over TLS.
    Tls,
    /// DNS over HTTPS.
    Https,
}

/// Where a server with this address for plain DNS encrypts: at a port that neither tests nor
/// the system give out.
pub(crate) fn address(plain: SocketAddr) -> SocketAddr {
    SocketAddr::new(plain.ip(), 61_000 + plain.port() % 4_500)
}

/// Asks on ten connections, one query at a time on each. Each has a process of its own: dnsperf
/// 2.10 loses responses of HTTP/2 that share a record of TLS.
pub(crate) fn ask(
    plain: SocketAddr,
    encryption: Encryption,
    names: &Names,
    length: Duration,
) -> anyhow::Result<Counts> {
    let (server, file) = (address(plain), NamedTempFile::new()?);
    fs::write(&file, names.questions())?;
    let mode = match encryption {
        Encryption::Tls => "dot",
        Encryption::Https => "doh",
    };
    let (ip, port, seconds) = (server.ip(), server.port(), length.as_secs_f64());
    let arguments = format!(
        "-m {mode} -s {ip} -p {port} -O doh-uri=https://{server}/dns-query -q 1 -t 1 -l {seconds} -d"
    );
    let mut dnsperf = Command::new("dnsperf");
    dnsperf
        .args(arguments.split(' '))
        .arg(file.path())
        .stdout(Stdio::piped());
    let mut counts = Counts {
        microseconds: length.as_micros().try_into()?,
        ..Counts::default()
    };
    for client in [(); 10].map(|()| dnsperf.spawn()) {
        let text = String::from_utf8(client?.wait_with_output()?.stdout)?;
        let behind = |words| -> Option<u64> {
            text.split_once(words)?
                .1
                .split_whitespace()
                .next()?
                .parse()
                .ok()
        };
        let good = behind("NOERROR").unwrap_or(0);
        counts.good += good;
        counts.bad += behind("Queries completed:").with_context(|| text.clone())? - good;
        counts.lost += behind("Queries lost:").unwrap_or(0);
    }
    Ok(counts)
}

/// Makes one full handshake after the other, for a second or two.
pub(crate) fn shake_hands(plain: SocketAddr) -> anyhow::Result<Counts> {
    let start = clock();
    let output = Command::new("openssl")
        .args([
            "s_time",
            "-new",
            "-time",
            "1",
            "-connect",
            &address(plain).to_string(),
        ])
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let count = text
        .lines()
        .find_map(|line| line.split_once(" connections in ")?.0.parse().ok());
    Ok(Counts {
        good: count.with_context(|| format!("no count in {output:?}"))?,
        microseconds: start.elapsed().as_micros().try_into()?,
        ..Counts::default()
    })
}
