//! Finds a name in a file in the format of hosts(5).
//!
//! The file is scanned for each lookup. hickory's own table would keep a DNS message for every name
//! of a blocklist in memory, and would query the DNS for the address family that the file lacks.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::net::SocketAddr;
use std::path::Path;

use crate::resolv_conf::socket_address;

/// The number of bytes of the file that are searched.
pub(super) const MAX_FILE: u64 = 64 << 20;

/// Maximum number of addresses of one name.
const MAX_ADDRESSES: usize = 1_024;

/// Returns the distinct addresses of all lines that list `host`.
pub(super) fn find(path: &Path, host: &str) -> io::Result<Vec<SocketAddr>> {
    let mut file = BufReader::new(portolan_text::file::open(path)?.take(MAX_FILE));
    let mut line = Vec::new();
    let mut found = Vec::new();
    while found.len() < MAX_ADDRESSES && file.read_until(b'\n', &mut line)? > 0 {
        let address = address_of(&String::from_utf8_lossy(&line), host);
        found.extend(address.filter(|address| !found.contains(address)));
        line.clear();
    }
    Ok(found)
}

/// Returns the address of a line, if the line lists `host`.
fn address_of(line: &str, host: &str) -> Option<SocketAddr> {
    let mut words = line.split('#').next()?.split_ascii_whitespace();
    let address = words.next()?;
    let is_listed = words.any(|name| name.eq_ignore_ascii_case(host));
    is_listed.then(|| socket_address(address, 0))?
}
