//! Binding requests of STUN (RFC 8489).

#[cfg(any(test, fuzzing))]
pub(crate) mod fuzz;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use portolan_client::connect_udp;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// An encoded STUN Binding request: type, length, magic cookie and transaction ID (RFC 8489 §5).
struct StunBindingRequest([u8; HEADER_LEN]);

const HEADER_LEN: usize = 20;

/// Maximum number of octets read from a response.
const MAX_MESSAGE: usize = 2_048;

/// The time to wait for a response after each attempt. The caller's timeout ends the last wait.
const WAITS: [Duration; 3] = [
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::MAX,
];

/// Queries a STUN server over UDP, with retransmissions. The caller must apply a timeout.
pub(crate) async fn over_udp(server: SocketAddr) -> io::Result<IpAddr> {
    let request = StunBindingRequest::new();
    let socket = connect_udp(server).await?;
    for wait in WAITS {
        socket.send(&request.0).await?;
        let response = async {
            loop {
                let mut message = Vec::with_capacity(MAX_MESSAGE);
                socket.recv_buf(&mut message).await?;
                if let Some(answer) = request.read(&message) {
                    return answer;
                }
            }
        };
        if let Ok(answer) = timeout(wait, response).await {
            return answer;
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

/// Queries a STUN server over TCP. The caller must apply a timeout.
pub(crate) async fn over_tcp(server: SocketAddr) -> io::Result<IpAddr> {
    let request = StunBindingRequest::new();
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&request.0).await?;
    let mut message = Vec::with_capacity(MAX_MESSAGE);
    while message.len() < MAX_MESSAGE && stream.read_buf(&mut message).await? > 0 {
        if let Some(answer) = request.read(&message) {
            return answer;
        }
    }
    Err(io::Error::other("no valid STUN response"))
}

impl StunBindingRequest {
    /// Creates a request with a random transaction ID.
    fn new() -> Self {
        let mut header: [u8; HEADER_LEN] = rand::random();
        header[..8].copy_from_slice(&[0x00, 0x01, 0x00, 0x00, 0x21, 0x12, 0xa4, 0x42]);
        Self(header)
    }

    /// Parses a response. Returns `None` if the message is not a complete response to this request.
    fn read(&self, message: &[u8]) -> Option<io::Result<IpAddr>> {
        let ([t0, t1, l0, l1, id @ ..], rest) = message.split_first_chunk::<HEADER_LEN>()?;
        let attributes = rest.get(..u16::from_be_bytes([*l0, *l1]).into())?;
        match [*t0, *t1] {
            _ if !self.0.ends_with(id) => None,
            [0x01, 0x01] => Some(
                mapped(attributes, id).ok_or_else(|| io::Error::other("no XOR-MAPPED-ADDRESS")),
            ),
            [0x01, 0x11] => Some(Err(io::Error::other("an error response"))),
            _ => None,
        }
    }
}

/// Finds and decodes the XOR-MAPPED-ADDRESS attribute (RFC 8489 §14.2). The plain MAPPED-ADDRESS is
/// ignored, because routers rewrite it.
fn mapped(mut attributes: &[u8], mask: &[u8]) -> Option<IpAddr> {
    loop {
        let ([t0, t1, l0, l1], rest) = attributes.split_first_chunk::<4>()?;
        let length = usize::from(u16::from_be_bytes([*l0, *l1]));
        if let ([0x00, 0x20], [_, family, _, _, address @ ..]) = ([*t0, *t1], rest.get(..length)?) {
            let octets: Vec<u8> = address
                .iter()
                .zip(mask.iter().cycle())
                .map(|(a, b)| a ^ b)
                .collect();
            return match family {
                1 => <[u8; 4]>::try_from(octets).ok().map(IpAddr::from),
                2 => <[u8; 16]>::try_from(octets).ok().map(IpAddr::from),
                _ => None,
            };
        }
        attributes = rest.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::UdpSocket;

    use super::*;

    #[tokio::test]
    async fn responses_from_other_senders_or_with_other_ids_are_ignored() {
        let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let other = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let serve = async {
            let mut request = StunBindingRequest::new();
            // Ignore the first datagram, as if it were lost.
            server.recv_from(&mut request.0).await.unwrap();
            let (_, client) = server.recv_from(&mut request.0).await.unwrap();
            server
                .send_to(&response(&StunBindingRequest::new(), 1), client)
                .await
                .unwrap();
            other.send_to(&response(&request, 2), client).await.unwrap();
            server
                .send_to(&response(&request, 3), client)
                .await
                .unwrap();
        };

        let (address, ()) = tokio::join!(over_udp(server.local_addr().unwrap()), serve);

        assert_eq!(address.unwrap(), IpAddr::from([192, 0, 2, 3]));
    }

    #[test]
    fn error_responses_and_partial_responses_give_no_address() {
        let request = StunBindingRequest::new();
        let mut message = response(&request, 1);
        assert!((0..message.len()).all(|end| request.read(&message[..end]).is_none()));
        message[1] = 0x11;
        assert!(request.read(&message).unwrap().is_err());
    }

    /// Builds a response with an attribute of odd length, a MAPPED-ADDRESS, and 192.0.2.`last` as
    /// XOR-MAPPED-ADDRESS.
    fn response(request: &StunBindingRequest, last: u8) -> Vec<u8> {
        [
            &[1, 1, 0, 32],
            &request.0[4..],
            &[0x80, 0x22, 0, 1, b'x', 0, 0, 0],
            &[0, 1, 0, 8, 0, 1, 0, 0, 10, 0, 0, 1],
            &[0, 0x20, 0, 8, 0, 1, 0, 0, 0xe1, 0x12, 0xa6, last ^ 0x42],
        ]
        .concat()
    }
}
