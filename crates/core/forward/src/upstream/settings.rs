//! The settings that all upstreams of one stanza share.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{Class, Name, Rcode, Rtype};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::sockets::SocketRegistry;
use crate::upstream::stream::activity::ConnectionLimits;
use crate::{DohMethod, ForwardConfig, ForwardContext, Question};

/// The settings and handles that all upstreams of one `forward` directive share.
#[derive(Debug)]
pub(crate) struct UpstreamSettings {
    /// Whether the directive is for a zone other than the root.
    pub(super) is_for_zone: bool,
    /// Whether the directive has the last word on all names, so that some of them must exist.
    pub(super) is_for_all_names: bool,
    /// Whether to always use TCP.
    pub(super) force_tcp: bool,
    /// Whether to try UDP first even for clients that use TCP.
    pub(super) prefer_udp: bool,
    /// Whether to randomize the letter case of names over UDP.
    pub(super) case_randomization: bool,
    pub(super) source: Option<IpAddr>,
    pub(super) limits: ConnectionLimits,
    pub(super) doh_method: DohMethod,
    /// The number of consecutive failed probes above which an upstream is down.
    pub(super) max_fails: u32,
    pub(super) interval: Duration,
    /// Whether SERVFAIL counts as a failed probe.
    pub(super) is_strict: bool,
    /// The question that probes send.
    pub(super) probe: Question,
    /// A question that a working upstream can answer, even if it serves only the forwarded zone.
    pub(super) control: Question,
    /// Wakes the task that reports problems.
    pub(crate) monitor_wakeup: Arc<Notify>,
    pub(super) sockets: SocketRegistry,
    /// Tracks the probe and connection tasks.
    pub(super) tracker: TaskTracker,
    /// Cancels the probe and maintenance tasks.
    pub(crate) token: CancellationToken,
    /// Cancels the connection tasks, which may outlive the directive.
    pub(super) shutdown: CancellationToken,
}

impl UpstreamSettings {
    /// Extracts the upstream settings from the configuration of a `forward` directive.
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
            is_for_zone: !config.from.is_root(),
            is_for_all_names: scope.iter().any(Name::is_root)
                && !config.next.contains(&Rcode::NXDOMAIN),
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
            shutdown: context.shutdown.clone(),
        }
    }

    /// Returns whether connections that were opened with `other` also suit these settings.
    pub(super) fn connects_like(&self, other: &Self) -> bool {
        (self.source, self.limits, self.doh_method)
            == (other.source, other.limits, other.doh_method)
    }
}
