//! What the upstreams of one stanza share.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::Class;
use portolan_proto::Name;
use portolan_proto::Rtype;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::DohMethod;
use crate::ForwardConfig;
use crate::ForwardContext;
use crate::Question;
use crate::sockets::SocketRegistry;
use crate::upstream::stream::connections::ConnectionLimits;

/// What the upstreams of one stanza share.
#[derive(Debug)]
pub(crate) struct UpstreamSettings {
    /// Always TCP.
    pub(super) force_tcp: bool,
    /// UDP first.
    pub(super) prefer_udp: bool,
    /// Names spelled by chance over UDP.
    pub(super) case_randomization: bool,
    /// Address to send from.
    pub(super) source: Option<IpAddr>,
    /// Bounds of the connections.
    pub(super) limits: ConnectionLimits,
    /// How DNS over HTTPS asks.
    pub(super) doh_method: DohMethod,
    /// Probes that may fail.
    pub(super) max_fails: u32,
    /// Time between probes.
    pub(super) interval: Duration,
    /// Whether SERVFAIL is no sign of life.
    pub(super) is_strict: bool,
    /// The question of a probe.
    pub(super) probe: Question,
    /// A question that a working upstream can answer, even if it serves only the forwarded zone.
    pub(super) control: Question,
    /// Wakes the task that reports problems.
    pub(crate) monitor_wakeup: Arc<Notify>,
    /// The UDP sockets that are open.
    pub(super) sockets: SocketRegistry,
    /// Where probing runs.
    pub(super) tracker: TaskTracker,
    /// Ends probing.
    pub(crate) token: CancellationToken,
}

// === impl Settings ===

impl UpstreamSettings {
    /// The part of the settings of a stanza that concerns its upstreams.
    pub(crate) fn new(
        config: &ForwardConfig,
        scope: &[Name],
        context: &ForwardContext,
        token: CancellationToken,
    ) -> Self {
        let mut probe = Question::new(&config.health_check.domain, Rtype::NS, Class::IN);
        probe.recursion_desired = !config.health_check.no_rec;
        let control = match scope.first() {
            Some(zone) if config.health_check.domain.is_root() => probe.with_name(zone),
            _ => probe.clone(),
        };
        Self {
            force_tcp: config.force_tcp,
            prefer_udp: config.prefer_udp,
            case_randomization: config.case_randomization,
            source: config.source_address,
            limits: ConnectionLimits {
                expire: config.expire,
                max_age: config.max_age,
                max_idle: config.max_idle_conns,
            },
            doh_method: config.doh_method,
            max_fails: config.max_fails,
            interval: config.health_check.interval,
            is_strict: config.health_check.strict,
            probe,
            control,
            monitor_wakeup: Arc::default(),
            sockets: context.sockets.clone(),
            tracker: context.tracker.clone(),
            token,
        }
    }
}
