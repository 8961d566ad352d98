//! Scripted fake upstreams that run in the background.

use std::net::SocketAddr;
use std::ops::Deref;
use std::time::Duration;

use portolan_proto::Rtype;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use tokio::runtime::Runtime;

/// A fake upstream with its own Tokio runtime, for use in synchronous tests.
#[derive(Debug)]
pub(crate) struct ScriptedUpstream {
    /// Declared first, so that it is dropped before the runtime.
    fake: FakeUpstream,
    _runtime: Runtime,
}

impl ScriptedUpstream {
    /// Starts an upstream that handles each query with `script`.
    pub(crate) fn start(
        script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        Self::run(FakeUpstream::start(script))
    }

    /// Starts a scripted upstream at `addr`.
    pub(crate) fn start_at(
        addr: SocketAddr,
        script: impl Fn(&ReceivedQuery) -> UpstreamAction + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        Self::run(FakeUpstream::start_at(addr, script))
    }

    /// Starts an upstream that answers A queries with 192.0.2.1 and other types with NODATA.
    pub(crate) fn answering(ttl: u32) -> anyhow::Result<Self> {
        Self::start(move |query| match query.qtype {
            Rtype::A => ReplyBuilder::to(query).a([192, 0, 2, 1], ttl).send(),
            _ => ReplyBuilder::to(query).soa(ttl, ttl).send(),
        })
    }

    /// Starts an upstream that never responds.
    pub(crate) fn silent() -> anyhow::Result<Self> {
        Self::start(|_| UpstreamAction::Drop)
    }

    /// Creates a runtime and starts the upstream on it.
    fn run(starting: impl Future<Output = anyhow::Result<FakeUpstream>>) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()?;
        let fake = runtime.block_on(starting)?;
        Ok(Self {
            fake,
            _runtime: runtime,
        })
    }

    /// Returns the number of queries received, excluding health checks.
    pub(crate) fn count(&self) -> usize {
        self.fake.count_without_probes()
    }

    /// Returns the queries received, excluding health checks.
    pub(crate) fn received_queries(&self) -> Vec<ReceivedQuery> {
        self.fake
            .queries()
            .into_iter()
            .filter(|query| !query.is_probe())
            .collect()
    }
}

impl Deref for ScriptedUpstream {
    type Target = FakeUpstream;

    fn deref(&self) -> &FakeUpstream {
        &self.fake
    }
}

/// Delays `action` by `milliseconds`.
pub(crate) fn after(milliseconds: u64, action: UpstreamAction) -> UpstreamAction {
    UpstreamAction::After(Duration::from_millis(milliseconds), Box::new(action))
}
