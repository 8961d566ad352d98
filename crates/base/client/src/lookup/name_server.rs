//! Queries one name server for the addresses of an absolute name, with hickory-resolver.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use hickory_resolver::Resolver;
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::{
    DnsUdpSocket, RuntimeProvider, TokioHandle, TokioRuntimeProvider, TokioTime,
};
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::HostAddresses;
use crate::udp::connect_udp;

/// The settings for the queries to one name server.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueryOptions {
    pub(super) timeout: Duration,
    pub(super) edns: bool,
    pub(super) tcp_only: bool,
}

/// The reason why a name server returned no address.
#[derive(Debug, thiserror::Error)]
pub(super) enum QueryFailure {
    /// The server says that the name does not exist, or has no address.
    #[error("no address ({})", mnemonic(*.0))]
    NoAddress(ResponseCode),
    /// The server did not answer the question.
    #[error("{0}")]
    NoAnswer(String),
}

/// hickory's sockets to one name server.
///
/// They connect to the full socket address, because hickory's configuration cannot hold the
/// interface of a link-local address.
#[derive(Clone)]
struct NameServerSockets {
    udp: ConnectedSocket,
    tokio: TokioRuntimeProvider,
}

/// The UDP socket that all transmissions of a query share. It is connected, so that a closed port
/// is noticed at once.
#[derive(Clone)]
struct ConnectedSocket {
    socket: Arc<UdpSocket>,
    server: SocketAddr,
}

/// The time to wait for the second address family once the first has an address. Some routers
/// never answer AAAA queries.
const SECOND_FAMILY_WAIT: Duration = Duration::from_secs(2);

/// Returns the IPv4 and IPv6 addresses of `name`, with port 0. One family is enough.
pub(super) async fn addresses(
    server: SocketAddr,
    name: &Name,
    options: QueryOptions,
) -> Result<HostAddresses, QueryFailure> {
    let v4 = pin!(query(server, name, RecordType::A, options));
    let v6 = pin!(query(server, name, RecordType::AAAA, options));
    let finished = select(v4, v6).await;
    // Some servers drop AAAA queries or wrongly answer them with NXDOMAIN (RFC 4074 §4), so only
    // the denial of the A query is final.
    if let Either::Left((denial @ Err(QueryFailure::NoAddress(ResponseCode::NXDomain)), _)) =
        finished
    {
        return denial;
    }
    match finished.factor_first() {
        (Ok(mut found), second) => {
            if let Ok(Ok(more)) = timeout(SECOND_FAMILY_WAIT, second).await {
                found.addresses.extend(more.addresses);
                found.ttl = found.ttl.min(more.ttl);
            }
            Ok(found)
        }
        (Err(QueryFailure::NoAddress(_)), second) => second.await,
        (Err(failure), second) => second.await.map_err(|_| failure),
    }
}

async fn query(
    server: SocketAddr,
    name: &Name,
    rtype: RecordType,
    options: QueryOptions,
) -> Result<HostAddresses, QueryFailure> {
    let socket = Arc::new(connect_udp(server).await.map_err(NetError::from)?);
    let sockets = NameServerSockets {
        udp: ConnectedSocket { socket, server },
        tokio: TokioRuntimeProvider::new(),
    };
    let mut name_server = if options.tcp_only {
        NameServerConfig::tcp(server.ip())
    } else {
        NameServerConfig::udp_and_tcp(server.ip())
    };
    for connection in &mut name_server.connections {
        connection.port = server.port();
    }
    let config = ResolverConfig::from_name_servers(vec![name_server]);
    let mut builder = Resolver::builder_with_config(config, sockets);
    let settings = builder.options_mut();
    settings.timeout = options.timeout;
    settings.edns0 = options.edns;
    // An attempt already sends its datagram up to three times.
    settings.attempts = 0;
    settings.num_concurrent_reqs = 1;
    settings.cache_size = 0;
    settings.use_hosts_file = ResolveHosts::Never;

    let lookup = builder.build()?.lookup(name.clone(), rtype).await?;
    let records = lookup.answers();
    let addresses: Vec<_> = records
        .iter()
        .filter_map(|record| record.data.ip_addr())
        .map(|ip| SocketAddr::new(ip, 0))
        .collect();
    if addresses.is_empty() {
        return Err(QueryFailure::NoAddress(ResponseCode::NoError));
    }
    let ttl = records
        .iter()
        .map(|record| Duration::from_secs(record.ttl.into()))
        .min();
    Ok(HostAddresses { addresses, ttl })
}

impl From<NetError> for QueryFailure {
    fn from(error: NetError) -> Self {
        Self::NoAnswer(match error {
            NetError::Dns(DnsError::NoRecordsFound(denial)) => {
                return Self::NoAddress(denial.response_code);
            }
            NetError::Dns(DnsError::ResponseCode(code)) => mnemonic(code),
            NetError::Timeout => "i/o timeout".to_owned(),
            NetError::Io(error) => error.to_string(),
            other => other.to_string(),
        })
    }
}

/// Returns the usual name of a response code, such as `SERVFAIL`.
fn mnemonic(code: ResponseCode) -> String {
    format!("{code:?}").to_uppercase()
}

impl RuntimeProvider for NameServerSockets {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = ConnectedSocket;
    type Tcp = <TokioRuntimeProvider as RuntimeProvider>::Tcp;

    fn create_handle(&self) -> TokioHandle {
        self.tokio.create_handle()
    }

    fn connect_tcp(
        &self,
        _: SocketAddr,
        local: Option<SocketAddr>,
        time_limit: Option<Duration>,
    ) -> BoxFuture<'static, io::Result<Self::Tcp>> {
        self.tokio.connect_tcp(self.udp.server, local, time_limit)
    }

    fn bind_udp(&self, _: SocketAddr, _: SocketAddr) -> BoxFuture<'static, io::Result<Self::Udp>> {
        Box::pin(ready(Ok(self.udp.clone())))
    }
}

impl DnsUdpSocket for ConnectedSocket {
    type Time = TokioTime;

    fn poll_recv_from(
        &self,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<(usize, SocketAddr)>> {
        let mut buffer = ReadBuf::new(buffer);
        let received = self.socket.poll_recv(context, &mut buffer);
        received.map_ok(|()| (buffer.filled().len(), self.server))
    }

    // The default uses `poll_recv_from`, which an ICMP error does not wake.
    fn recv_from<'socket: 'future, 'buffer: 'future, 'future>(
        &'socket self,
        buffer: &'buffer mut [u8],
    ) -> BoxFuture<'future, io::Result<(usize, SocketAddr)>> {
        Box::pin(async move { Ok((self.socket.recv(buffer).await?, self.server)) })
    }

    fn poll_send_to(
        &self,
        context: &mut Context<'_>,
        datagram: &[u8],
        _: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        self.socket.poll_send(context, datagram)
    }
}
