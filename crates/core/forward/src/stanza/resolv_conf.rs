//! Upstreams from a file in the format of resolv.conf(5).

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::net::netdevice::name_to_index;

use crate::problems::UpstreamOutage;

/// The interval at which resolv.conf files that list upstreams are read again.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum size of a resolv.conf file, in octets.
const MAX_FILE: u64 = 64 * 1024;

/// Maximum number of ignored lines that are reported per file.
const MAX_SKIPPED: usize = 16;

/// A watched resolv.conf file, with the result of its last read.
#[derive(Debug)]
pub(crate) struct ResolvConfFile {
    pub(crate) path: PathBuf,
    /// The upstreams from the last read that found any.
    pub(crate) addrs: Vec<SocketAddr>,
    /// The reason why the file currently yields no upstreams, if so.
    pub(crate) outage: Option<UpstreamOutage>,
    /// The line number and the address text of each `nameserver` line that is ignored.
    pub(crate) skipped: Vec<(usize, String)>,
}

impl ResolvConfFile {
    /// Reads a file for the first time. It may be missing or empty until the network is up.
    pub(crate) async fn open(path: PathBuf) -> Self {
        let mut followed = Self {
            path,
            addrs: Vec::new(),
            outage: None,
            skipped: Vec::new(),
        };
        followed.addrs = followed.read().await;
        followed
    }

    /// Reads the file again. If it is missing or has no upstreams, the previous ones are kept.
    pub(crate) async fn check(&mut self) {
        let addrs = self.read().await;
        if !addrs.is_empty() && addrs != self.addrs {
            tracing::info!(
                plugin = "forward",
                file = %self.path.display(),
                upstreams = addrs.len(),
                "upstreams changed"
            );
            self.addrs = addrs;
        }
    }

    async fn read(&mut self) -> Vec<SocketAddr> {
        let text = read(&self.path).await;
        self.skipped.clear();
        let addrs = parse(text.as_deref().unwrap_or_default(), |line, server| {
            if self.skipped.len() < MAX_SKIPPED {
                self.skipped.push((line, server.to_owned()));
            }
        });
        let outage = || UpstreamOutage::for_file(&self.path, text.as_ref().err());
        self.outage = addrs.is_empty().then(outage);
        addrs
    }
}

async fn read(path: &Path) -> io::Result<String> {
    let path = path.to_owned();
    let read = tokio::task::spawn_blocking(move || portolan_text::file::read(path, MAX_FILE));
    Ok(String::from_utf8_lossy(&read.await??).into_owned())
}

/// Parses the `nameserver` lines into addresses on port 53. `skipped` is called with the line
/// number and text of each invalid address.
fn parse(text: &str, mut skipped: impl FnMut(usize, &str)) -> Vec<SocketAddr> {
    (1..)
        .zip(text.lines())
        .filter_map(|(number, line)| {
            let mut words = line.split_whitespace();
            if words.next()? != "nameserver" {
                return None;
            }
            let word = words.next().unwrap_or_default();
            let server = server(word);
            if server.is_none() {
                skipped(number, word);
            }
            server
        })
        .collect()
}

/// Parses an address with an optional zone (RFC 4007 §11), and adds port 53.
fn server(text: &str) -> Option<SocketAddr> {
    let Some((address, zone)) = text.split_once('%') else {
        return Some(SocketAddr::new(text.parse::<IpAddr>().ok()?, 53));
    };
    let address: Ipv6Addr = address.parse().ok()?;
    Some(SocketAddrV6::new(address, 53, 0, scope_id(zone)?).into())
}

/// Returns the interface index of a zone that is given by number or by interface name.
fn scope_id(zone: &str) -> Option<u32> {
    if let Ok(index) = zone.parse() {
        return Some(index);
    }
    // The ioctl works on any socket.
    let socket = UnixDatagram::unbound().ok()?;
    name_to_index(socket, zone).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nameserver_lines_yield_upstreams() {
        let text = "# nameserver 192.0.2.9\nsearch example.org\nnameserver 192.0.2.1\n\
                    \tnameserver\t2001:db8::1 trailing\nnameserver fe80::1%2\nnameserver x\n\
                    nameserver\n; nameserver 192.0.2.8\noptions edns0\nnameserver 192.0.2.1:53\n";
        let mut skipped = Vec::new();
        let found = parse(text, |line, server| skipped.push((line, server.to_owned())));
        let found: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            ["192.0.2.1:53", "[2001:db8::1]:53", "[fe80::1%2]:53"]
        );
        let skipped: Vec<_> = skipped.iter().map(|(line, it)| (*line, &**it)).collect();
        assert_eq!(skipped, [(6, "x"), (7, ""), (10, "192.0.2.1:53")]);
    }

    #[test]
    fn a_zone_may_be_an_interface_name() {
        assert_eq!(scope_id("lo"), Some(1));
        assert_eq!(scope_id("7"), Some(7));
        assert_eq!(scope_id("../etc"), None);
        assert_eq!(scope_id("nosuchinterface0"), None);
    }
}
