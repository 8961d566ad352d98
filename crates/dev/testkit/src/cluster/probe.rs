//! A pipelining UDP client for checking many names on one server.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};

use super::NodeHost;
use crate::client::Query;
use crate::wait::clock;

/// A DNS client for one node. Its socket stays in the node's network namespace, whichever thread
/// uses it.
#[derive(Debug)]
pub struct NodeProbe {
    socket: UdpSocket,
}

/// The response code and addresses that a node returned for a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeReply {
    /// The response code.
    pub rcode: ResponseCode,
    /// The IPv4 addresses.
    pub addresses: BTreeSet<Ipv4Addr>,
}

impl NodeProbe {
    /// Opens a socket connected to the node's DNS listener.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be created.
    pub fn open(host: &NodeHost) -> anyhow::Result<Self> {
        let server = host.dns;
        ensure!(server.ip().is_loopback(), "{server} is not on loopback");
        let socket = host.enter(|| {
            let socket = UdpSocket::bind((server.ip(), 0))?;
            socket.connect(server)?;
            Ok(socket)
        })?;
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        Ok(Self { socket })
    }

    /// Queries the A records of `name`.
    ///
    /// # Errors
    ///
    /// Fails if no response arrives in time.
    pub fn query(&self, name: &str) -> anyhow::Result<ProbeReply> {
        self.sweep(&[name], crate::client::TIMEOUT)?
            .remove(name)
            .with_context(|| format!("no answer about {name}"))
    }

    /// Queries the A records of all `names`, a few at a time. The sweep ends early if a query is
    /// not answered within `timeout`, and the names without an answer are missing from the result.
    ///
    /// # Errors
    ///
    /// Fails if a response cannot be decoded.
    pub fn sweep(
        &self,
        names: &[&str],
        timeout: Duration,
    ) -> anyhow::Result<BTreeMap<String, ProbeReply>> {
        let mut replies = BTreeMap::new();
        // Clear any pending error from earlier queries, which would make the first send fail.
        self.socket.take_error()?;
        for window in names.chunks(WINDOW) {
            let mut waiting = BTreeMap::new();
            for name in window {
                let query = Query::new(name, RecordType::A);
                waiting.insert(query.message_id(), *name);
                // The port is closed, so no response will arrive.
                if let Err(error) = self.socket.send(&query.encode()?)
                    && error.kind() == ErrorKind::ConnectionRefused
                {
                    return Ok(replies);
                }
            }
            let start = clock();
            let mut buffer = [0; 4096];
            while !waiting.is_empty() && start.elapsed() < timeout {
                let length = match self.socket.recv(&mut buffer) {
                    Ok(length) => length,
                    // The port is closed, so no response will arrive.
                    Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                        return Ok(replies);
                    }
                    Err(_) => continue,
                };
                let octets = buffer.get(..length).unwrap_or_default();
                let response = Message::from_vec(octets).context("unreadable response")?;
                // An unknown ID is a late response to an earlier window.
                if let Some(name) = waiting.remove(&response.metadata.id) {
                    replies.insert(name.to_owned(), ProbeReply::from_message(&response));
                }
            }
            if !waiting.is_empty() {
                break;
            }
        }
        Ok(replies)
    }
}

impl ProbeReply {
    /// Returns whether the reply contains exactly `addresses`, or is NXDOMAIN if `addresses` is
    /// empty.
    pub fn has_exactly(&self, addresses: &BTreeSet<Ipv4Addr>) -> bool {
        let expected = if addresses.is_empty() {
            ResponseCode::NXDomain
        } else {
            ResponseCode::NoError
        };
        self.rcode == expected && self.addresses == *addresses
    }

    fn from_message(response: &Message) -> Self {
        let address = |data: &RData| match data {
            RData::A(address) => Some(address.0),
            _ => None,
        };
        Self {
            rcode: response.metadata.response_code,
            addresses: response
                .answers
                .iter()
                .filter_map(|record| address(&record.data))
                .collect(),
        }
    }
}

/// The maximum number of outstanding queries, chosen so that their responses fit in the socket
/// buffer.
const WINDOW: usize = 64;

/// The timeout of one receive call.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
