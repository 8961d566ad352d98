//! The settings that all upstreams of one stanza share.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_proto::{Class, Name, Rcode, Rtype};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::upstream::health::HealthRules;
use crate::upstream::stream::activity::ConnectionLimits;
use crate::{
    AllowedClients, DohMethod, ForwardConfig, ForwardContext, Question, UpstreamConfig,
    UpstreamSelectionPolicy,
};

/// The timeout for a probe, as in CoreDNS, and the shortest one for any other test.
pub(super) const MIN_TEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest timeout for a test, which leaves a waiting client the time to ask another upstream.
const MAX_TEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings and handles that all upstreams of one `forward` directive share.
#[derive(Debug)]
pub(crate) struct UpstreamSettings {
    /// Whether FROM is a zone other than the root, which exempts it from rebinding protection.
    pub(super) is_for_zone: bool,
    /// Whether to always use TCP.
    pub(super) force_tcp: bool,
    /// Whether to try UDP first even for clients that use TCP.
    pub(super) prefer_udp: bool,
    /// Whether to randomize the letter case of names over UDP.
    pub(super) case_randomization: bool,
    pub(super) source: Option<IpAddr>,
    pub(super) limits: ConnectionLimits,
    pub(super) doh_method: DohMethod,
    pub(crate) health: HealthRules,
    pub(super) tests: UpstreamTestSettings,
    /// Wakes the task that reports problems.
    pub(crate) monitor_wakeup: Arc<Notify>,
    /// Wakes the queries that wait for a reason to ask the backups.
    pub(crate) condition_change: Notify,
    /// The addresses that are local, which are those of the default `allow_from`.
    pub(super) local_networks: AllowedClients,
    pub(super) context: ForwardContext,
    /// Cancels the test and maintenance tasks.
    pub(crate) token: CancellationToken,
}

/// The questions and timeouts of the queries that test an upstream.
#[derive(Debug)]
pub(super) struct UpstreamTestSettings {
    /// The time for which a probe waits for a response.
    pub(super) probe_timeout: Duration,
    /// The timeout for the TCP handshake of a probe, and again for its TLS handshake.
    pub(super) handshake_timeout: Duration,
    /// The time for which any other test waits for a response.
    pub(super) test_timeout: Duration,
    /// The question that probes send.
    pub(super) probe: Question,
    /// A question that a working upstream can answer, even if it serves only the forwarded zone.
    pub(super) zone_question: Question,
}

impl UpstreamSettings {
    /// Extracts the upstream settings from the configuration of a `forward` directive.
    pub(crate) fn new(
        config: &ForwardConfig,
        scope: &[Name],
        context: &ForwardContext,
        token: CancellationToken,
    ) -> Self {
        let is_for_root = scope.iter().any(Name::is_root);
        Self {
            is_for_zone: !config.from.is_root(),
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
            health: HealthRules {
                max_fails: config.max_fails,
                interval: config.health_check.interval,
                is_strict: config.health_check.strict,
                is_for_root,
                is_for_all_names: is_for_root && !config.next.contains(&Rcode::NXDOMAIN),
            },
            tests: UpstreamTestSettings::new(config, scope),
            monitor_wakeup: Arc::default(),
            condition_change: Notify::new(),
            local_networks: AllowedClients::local(context.neighbors.clone()),
            context: context.clone(),
            token,
        }
    }

    /// Returns whether connections that were opened with `other` also suit these settings.
    pub(super) fn connects_like(&self, other: &Self) -> bool {
        (self.source, self.limits, self.doh_method)
            == (other.source, other.limits, other.doh_method)
    }
}

impl UpstreamTestSettings {
    fn new(config: &ForwardConfig, scope: &[Name]) -> Self {
        let mut probe = Question::new(&config.health_check.domain, Rtype::NS, Class::IN);
        probe.recursion_desired = !config.health_check.no_rec;
        let zone_question = match scope.first() {
            Some(zone) if config.health_check.domain.is_root() => probe.with_name(zone),
            _ => probe.clone(),
        };

        let test_timeout = config
            .read_timeout
            .clamp(MIN_TEST_TIMEOUT, MAX_TEST_TIMEOUT);
        let has_several = matches!(*config.upstreams, [_, _, ..] | [UpstreamConfig::File(_)]);
        let is_sequence = has_several && config.policy == UpstreamSelectionPolicy::Sequential;
        // An upstream that is merely slow must not lose its names to the next one or to a backup.
        let probe_timeout = if is_sequence || config.backup_count > 0 {
            test_timeout
        } else {
            MIN_TEST_TIMEOUT
        };

        let handshake_timeout = if config.backup_count > 0 {
            test_timeout
        } else {
            MIN_TEST_TIMEOUT
        };

        Self {
            probe_timeout,
            handshake_timeout,
            test_timeout,
            probe,
            zone_question,
        }
    }
}
