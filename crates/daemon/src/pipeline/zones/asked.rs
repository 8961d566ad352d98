//! Which serials secondaries have: after a restart nobody else remembers those of zones
//! that are numbered here.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use portolan_config::{ServerBlock, TransferClients};
use portolan_proto::{Message, Name, ResponseWriter, Rtype};
use portolan_zone::{is_newer, serial_of};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

/// The servers that each zone is handed over to.
pub(super) fn secondaries(block: &ServerBlock) -> Vec<(Vec<Name>, SocketAddr)> {
    let transfers = block.transfer.iter();
    let servers = transfers.flat_map(|transfer| {
        let to = transfer.to.iter().filter_map(|to| match to.clients {
            TransferClients::Server(server) => Some(server),
            _ => None,
        });
        to.map(|server| (transfer.zones.clone(), server))
    });
    servers.collect()
}

/// Asks secondaries for their serials, once. Gives the highest of each zone after a second
/// at most.
pub(super) async fn serials(
    zones: &[Name],
    secondaries: &[(Vec<Name>, SocketAddr)],
) -> BTreeMap<Name, u32> {
    let questions = zones.iter().flat_map(|zone| {
        let servers = secondaries.iter();
        let servers = servers.filter(|(within, _)| within.iter().any(|it| zone.is_within(it)));
        servers.map(move |(_, server)| (zone, *server))
    });
    let questions: Vec<(&Name, SocketAddr)> = questions.take(MAX_QUESTIONS).collect();
    let until = Instant::now() + PATIENCE;
    let ask = |is_ipv4: bool| {
        let own = questions.iter().enumerate();
        let own = own.filter(move |(_, (_, server))| server.is_ipv4() == is_ipv4);
        ask(
            own.map(|(id, (zone, server))| (id, *zone, *server))
                .collect(),
            is_ipv4,
            until,
        )
    };
    let (mut highest, others) = tokio::join!(ask(true), ask(false));
    for (zone, serial) in others {
        let known = highest.entry(zone).or_insert(serial);
        if is_newer(serial, *known) {
            *known = serial;
        }
    }
    highest
}

/// Asks servers of one family.
async fn ask(
    questions: Vec<(usize, &Name, SocketAddr)>,
    is_ipv4: bool,
    until: Instant,
) -> BTreeMap<Name, u32> {
    let mut highest: BTreeMap<Name, u32> = BTreeMap::new();
    let any = match is_ipv4 {
        true => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        false => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    if questions.is_empty() {
        return highest;
    }
    let Ok(socket) = UdpSocket::bind(any).await else {
        return highest;
    };
    let first: u16 = rand::random();
    let id_of = |number: usize| first.wrapping_add(u16::try_from(number).unwrap_or_default());
    for (number, zone, server) in &questions {
        let query = ResponseWriter::query_about(id_of(*number), 0, zone, Rtype::SOA);
        // Whoever cannot be reached has nothing to say.
        drop(socket.send_to(&query, server).await);
    }
    let mut open = questions;
    let mut buffer = vec![0; 4_096];
    while !open.is_empty() {
        let received = timeout_at(until, socket.recv_from(&mut buffer)).await;
        let Ok(Ok((length, from))) = received else {
            break;
        };
        let octets = buffer.get(..length).unwrap_or_default().to_vec();
        let Ok(message) = Message::parse(octets) else {
            continue;
        };
        let is_answered = |(number, _, server): &(usize, &Name, SocketAddr)| {
            id_of(*number) == message.id() && *server == from
        };
        let Some(at) = open.iter().position(is_answered) else {
            continue;
        };
        let (_, zone, _) = open.swap_remove(at);
        if let Some(serial) = serial_of(&message, zone) {
            let known = highest.entry(zone.clone()).or_insert(serial);
            if is_newer(serial, *known) {
                *known = serial;
            }
        }
    }
    highest
}

/// How long secondaries may take.
const PATIENCE: Duration = Duration::from_secs(1);

/// Most questions.
const MAX_QUESTIONS: usize = 1_000;

#[cfg(test)]
mod tests {
    use portolan_proto::{Flags, Rcode};

    use super::*;

    #[tokio::test]
    async fn only_a_serial_with_authority_is_believed() {
        let zones: [Name; 1] = ["example.org".parse().unwrap()];
        for (bits, expected) in [
            (Flags::AUTHORITATIVE, Some(7)),
            (0, None),
            (Flags::AUTHORITATIVE | Rcode::REFUSED.0, None),
        ] {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            let secondaries = [(zones.to_vec(), socket.local_addr().unwrap())];

            let (found, ()) = tokio::join!(serials(&zones, &secondaries), answer(&socket, bits));

            assert_eq!(found.into_values().next(), expected, "{bits:#06x}");
        }
    }

    /// Answers one question with a SOA of the serial 7, and these bits in the header.
    async fn answer(socket: &UdpSocket, bits: u16) {
        let mut message = vec![0; 512];
        let (length, client) = socket.recv_from(&mut message).await.unwrap();
        message.truncate(length);
        let [high, low] = (Flags::RESPONSE | bits).to_be_bytes();
        message[2..8].copy_from_slice(&[high, low, 0, 1, 0, 1]);
        // The name of the question, SOA, IN, a TTL, the length, and the root twice.
        message.extend([0xc0, 12, 0, 6, 0, 1, 0, 0, 0, 60, 0, 22, 0, 0]);
        message.extend([7, 2, 3, 4, 5].map(u32::to_be_bytes).as_flattened());
        socket.send_to(&message, client).await.unwrap();
    }
}
