//! A fake upstream that stands in for public DNS.

use std::net::{Ipv4Addr, SocketAddr};

use portolan_proto::Rtype;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder};
use tokio::runtime::Runtime;

/// The upstream's default address. An answer that contains it was forwarded.
pub(super) const OUTSIDE: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 53);

/// The address of `www.ilude.com`.
pub(super) const WWW: Ipv4Addr = Ipv4Addr::new(185, 199, 108, 153);

/// A fake public DNS server with its own Tokio runtime.
#[derive(Debug)]
pub(super) struct PublicUpstream {
    server: FakeUpstream,
    _runtime: Runtime,
}

impl PublicUpstream {
    pub(super) fn start() -> anyhow::Result<Self> {
        let runtime = runtime()?;
        let server = runtime.block_on(FakeUpstream::start(|query| reply(query).send()))?;
        Ok(Self {
            server,
            _runtime: runtime,
        })
    }

    /// Starts the upstream at `addr` in the current thread's network namespace.
    pub(super) fn start_at(addr: SocketAddr) -> anyhow::Result<Self> {
        let runtime = runtime()?;
        let server = FakeUpstream::start_at(addr, |query| reply(query).send());
        let server = runtime.block_on(server)?;
        Ok(Self {
            server,
            _runtime: runtime,
        })
    }

    pub(super) fn addr(&self) -> SocketAddr {
        self.server.addr()
    }

    /// Returns the number of queries received, excluding health checks.
    pub(super) fn count(&self) -> usize {
        self.server.count_without_probes()
    }
}

fn runtime() -> anyhow::Result<Runtime> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    Ok(runtime)
}

/// Builds the upstream's reply to a query.
fn reply(query: &ReceivedQuery) -> ReplyBuilder {
    if query.qtype != Rtype::A {
        return ReplyBuilder::to(query).soa(60, 60);
    }
    let address = match query.qname.to_string().as_str() {
        "www.ilude.com." => WWW,
        _ => OUTSIDE,
    };
    ReplyBuilder::to(query).a(address.octets(), 60)
}
