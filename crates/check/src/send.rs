//! One probe on the network.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use nix::errno::Errno;
use portolan_proto::{Flags, Message, Name, Rcode, ResponseWriter, Rtype};
use portolan_target::{Check, Http};
use portolan_transport::{Get, Trust, connect_udp};
use socket2::SockRef;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::probe::Key;

/// Why a probe has not passed.
#[derive(Debug)]
pub(crate) enum Failure {
    /// There was no answer in time.
    Silent,
    /// The answer was wrong, or a refusal.
    Wrong(String),
    /// This host has no socket to spare, which says nothing of the target.
    Unsent,
}

/// How long a connection has to last. Docker's userland proxy accepts for a port on which
/// nobody listens, and then closes.
const HOLD: Duration = Duration::from_millis(100);

/// How much is read of what a target says, in octets.
const MAX_BODY: usize = 16 << 10;

/// How often a question is sent within the timeout.
const QUESTIONS: u32 = 3;

// === impl Failure ===

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.raw_os_error().map(Errno::from_raw) {
            Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM) => Self::Unsent,
            Some(errno) => Self::Wrong(errno.desc().to_ascii_lowercase()),
            None => Self::Wrong(error.to_string()),
        }
    }
}

impl From<Elapsed> for Failure {
    fn from(_: Elapsed) -> Self {
        Self::Silent
    }
}

/// Sends a probe.
pub(crate) async fn send(key: &Key) -> Result<(), Failure> {
    let (server, patience) = (
        SocketAddr::new(key.address, key.check.port()),
        key.timing.timeout,
    );
    match &*key.check {
        Check::Tcp(_) => {
            let stream = timeout(patience, TcpStream::connect(server)).await??;
            timeout(HOLD, hold(stream)).await.unwrap_or(Ok(()))
        }
        Check::Http(_, request) => timeout(patience, Box::pin(http(server, request))).await?,
        Check::Dns(_, question) => Box::pin(dns(server, question.as_ref(), patience)).await,
    }
}

/// Fails when the other side ends a connection.
async fn hold(mut stream: TcpStream) -> Result<(), Failure> {
    // A reset leaves no socket in TIME_WAIT.
    SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
    let mut greeting = [0; 256];
    for _ in 0..MAX_BODY / greeting.len() {
        if stream.read(&mut greeting).await? == 0 {
            return Err(Failure::Wrong(
                "the connection was closed immediately".to_owned(),
            ));
        }
    }
    Ok(())
}

/// Sends a request, and judges the response.
async fn http(server: SocketAddr, http: &Http) -> Result<(), Failure> {
    let trust = if http.is_insecure {
        Trust::Anyone
    } else {
        Trust::System
    };
    let get = Get {
        host: &http.host,
        path: &http.path,
        tls: http.is_tls.then_some(trust),
        most: if http.body.is_empty() { 0 } else { MAX_BODY },
    };
    let response = get.send(TcpStream::connect(server).await?).await;
    // The error may quote the names of a certificate.
    let (status, body) =
        response.map_err(|error| Failure::Wrong(error.to_string().chars().take(200).collect()))?;
    if !(http.status.0..=http.status.1).contains(&status) {
        return Err(Failure::Wrong(format!("status {status}")));
    }
    if !String::from_utf8_lossy(&body).contains(&http.body) {
        return Err(Failure::Wrong(
            "the response body does not contain the expected text".to_owned(),
        ));
    }
    Ok(())
}

/// Asks a question over UDP, and judges the response.
async fn dns(
    server: SocketAddr,
    wanted: Option<&(Name, Rtype)>,
    patience: Duration,
) -> Result<(), Failure> {
    let (qname, qtype) = wanted
        .cloned()
        .unwrap_or_else(|| (Name::root(), Rtype::SOA));
    let id = rand::random();
    let flags = wanted.map_or(0, |_| Flags::RECURSION_DESIRED);
    let query = ResponseWriter::query_about(id, flags, &qname, qtype);
    let is_response = |message: &Message| {
        let is_asked = message
            .question()
            .is_some_and(|(name, rtype, _)| name.as_wire() == qname.as_wire() && rtype == qtype);
        // A refusal may come without the question.
        message.id() == id
            && message.flags().has(Flags::RESPONSE)
            && (is_asked || message.rcode() != Rcode::NOERROR)
    };
    let socket = connect_udp(server).await?;
    for _ in 0..QUESTIONS {
        socket.send(&query).await?;
        let response = async {
            loop {
                let mut octets = Vec::with_capacity(4_096);
                socket.recv_buf(&mut octets).await?;
                if let Some(message) = Message::parse(octets).ok().filter(is_response) {
                    return io::Result::Ok(message.rcode());
                }
            }
        };
        if let Ok(rcode) = timeout(patience / QUESTIONS, response).await {
            return match rcode? {
                rcode if rcode == Rcode::NOERROR || wanted.is_none() => Ok(()),
                rcode => Err(Failure::Wrong(rcode.to_string())),
            };
        }
    }
    Err(Failure::Silent)
}
