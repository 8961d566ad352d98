//! The network I/O of a single TCP, HTTP or DNS probe.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use nix::errno::Errno;
use portolan_client::{GetRequest, TlsVerification, connect_udp};
use portolan_proto::{Flags, Message, Name, Rcode, ResponseWriter, Rtype};
use portolan_targets::{HealthCheck, HttpHealthCheck};
use socket2::SockRef;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;
use tokio::time::error::Elapsed;
use tokio::time::timeout;

use crate::probe::ProbeKey;

/// The reason that a health probe failed.
#[derive(Debug)]
pub(crate) enum ProbeError {
    /// There was no response in time.
    Timeout,
    /// The connection failed or the response was not the expected one.
    Failed(String),
    /// This host ran out of sockets or memory, which says nothing about the target.
    NoResources,
}

/// The time for which a TCP connection must stay open to pass a health check. Docker's userland
/// proxy accepts connections even if the container is not listening, and then closes them.
const HOLD_TIME: Duration = Duration::from_millis(100);

/// Maximum number of bytes read from a target.
const MAX_BODY: usize = 16 << 10;

/// The number of times that a DNS query is sent within the timeout.
const DNS_ATTEMPTS: u32 = 3;

impl From<io::Error> for ProbeError {
    fn from(error: io::Error) -> Self {
        match error.raw_os_error().map(Errno::from_raw) {
            Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM) => {
                Self::NoResources
            }
            Some(errno) => Self::Failed(errno.desc().to_ascii_lowercase()),
            None => Self::Failed(error.to_string()),
        }
    }
}

impl From<Elapsed> for ProbeError {
    fn from(_: Elapsed) -> Self {
        Self::Timeout
    }
}

pub(crate) async fn send(key: &ProbeKey) -> Result<(), ProbeError> {
    let server = SocketAddr::new(key.address, key.check.port());
    let time_limit = key.timing.timeout;
    match &*key.check {
        HealthCheck::Tcp(_) => {
            let stream = timeout(time_limit, TcpStream::connect(server)).await??;
            timeout(HOLD_TIME, hold(stream)).await.unwrap_or(Ok(()))
        }
        HealthCheck::Http(_, request) => {
            timeout(time_limit, Box::pin(http(server, request))).await?
        }
        HealthCheck::Dns(_, question) => Box::pin(dns(server, question.as_ref(), time_limit)).await,
    }
}

/// Reads from a connection, and fails if the peer closes it.
async fn hold(mut stream: TcpStream) -> Result<(), ProbeError> {
    // A reset leaves no socket in TIME_WAIT.
    SockRef::from(&stream).set_linger(Some(Duration::ZERO))?;
    let mut greeting = [0; 256];
    for _ in 0..MAX_BODY / greeting.len() {
        if stream.read(&mut greeting).await? == 0 {
            return Err(ProbeError::Failed(
                "the connection was closed immediately".to_owned(),
            ));
        }
    }
    Ok(())
}

/// Sends an HTTP request and checks the status and body.
async fn http(server: SocketAddr, http: &HttpHealthCheck) -> Result<(), ProbeError> {
    let trust = if http.is_insecure {
        TlsVerification::Insecure
    } else {
        TlsVerification::System
    };
    let get = GetRequest {
        host: &http.host,
        path: &http.path,
        tls: http.is_tls.then_some(trust),
        max_body: if http.body.is_empty() { 0 } else { MAX_BODY },
    };
    let response = get.send(TcpStream::connect(server).await?).await;
    // The error may quote the names of a certificate.
    let (status, body) = response
        .map_err(|error| ProbeError::Failed(error.to_string().chars().take(200).collect()))?;
    if !(http.status.0..=http.status.1).contains(&status) {
        return Err(ProbeError::Failed(format!("status {status}")));
    }
    if !String::from_utf8_lossy(&body).contains(&http.body) {
        return Err(ProbeError::Failed(
            "the response body does not contain the expected text".to_owned(),
        ));
    }
    Ok(())
}

/// Sends a DNS query over UDP and checks the response code.
async fn dns(
    server: SocketAddr,
    wanted: Option<&(Name, Rtype)>,
    time_limit: Duration,
) -> Result<(), ProbeError> {
    let (qname, qtype) = wanted
        .cloned()
        .unwrap_or_else(|| (Name::root(), Rtype::SOA));
    let id = rand::random();
    let flags = wanted.map_or(0, |_| Flags::RECURSION_DESIRED);
    let query = ResponseWriter::build_query(id, flags, &qname, qtype);
    let is_response = |message: &Message| {
        let matches_question = message
            .question()
            .is_some_and(|(name, rtype, _)| name.as_wire() == qname.as_wire() && rtype == qtype);
        // A refusal may come without the question.
        let may_be_ours = matches_question || message.rcode() != Rcode::NOERROR;
        message.id() == id && message.flags().has(Flags::RESPONSE) && may_be_ours
    };
    let socket = connect_udp(server).await?;
    for _ in 0..DNS_ATTEMPTS {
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
        if let Ok(rcode) = timeout(time_limit / DNS_ATTEMPTS, response).await {
            return match rcode? {
                rcode if rcode == Rcode::NOERROR || wanted.is_none() => Ok(()),
                rcode => Err(ProbeError::Failed(rcode.to_string())),
            };
        }
    }
    Err(ProbeError::Timeout)
}
