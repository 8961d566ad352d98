//! The server's periodic self-check of `/health`.
//!
//! A process that is starved of CPU answers its own probe late, which shows in a histogram and a
//! logged warning.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use portolan_client::GetRequest;
use portolan_metrics::metrics;
use portolan_problems::{Problem, ProblemKind, ProblemReporter};
use prometheus::{Histogram, IntCounter};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{
    Instant, MissedTickBehavior, {self},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::routes::HEALTH;

const HEALTH_CHECK_FAILS: ProblemKind = ProblemKind::warning("health_check_fails");

metrics! {
    /// The Prometheus metrics of the `/health` self-check. They exist even when it is not served.
    #[derive(Debug, Clone)]
    pub(crate) struct HealthSelfCheckMetrics {
        duration: Histogram = (
            "coredns_health_request_duration_seconds",
            "Histogram of the time (in seconds) each request took.",
            vec![0.00025, 0.0025, 0.025, 0.25, 2.5],
        ),
        failures: IntCounter = (
            "coredns_health_request_failures_total",
            "The number of times the health check failed.",
        ),
    }
}

/// The task that probes this server's own `/health` endpoints at regular intervals.
pub(crate) struct HealthSelfCheck {
    metrics: HealthSelfCheckMetrics,
    /// The addresses at which `/health` is currently served.
    targets: watch::Receiver<Vec<SocketAddr>>,
    problems: ProblemReporter,
}

impl HealthSelfCheck {
    pub(crate) fn new(
        metrics: HealthSelfCheckMetrics,
        targets: watch::Receiver<Vec<SocketAddr>>,
    ) -> Self {
        Self {
            metrics,
            targets,
            problems: ProblemReporter::new(),
        }
    }

    /// Probes the `/health` endpoints at regular intervals until `stop` is cancelled.
    pub(crate) async fn run(mut self, stop: CancellationToken) {
        let mut ticks = time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                _ = ticks.tick() => {}
                Ok(()) = self.targets.changed() => {}
            }
            let targets = self.targets.borrow().clone();
            let is_served = |subject: &str| {
                targets
                    .iter()
                    .any(|it| reachable(*it).to_string() == subject)
            };
            self.problems.retain(HEALTH_CHECK_FAILS, is_served);
            for target in targets {
                tokio::select! {
                    () = stop.cancelled() => return,
                    () = self.poll(reachable(target)) => {}
                }
            }
        }
    }

    /// Probes the `/health` endpoint at `target` once, and records the result in the metrics.
    async fn poll(&self, target: SocketAddr) {
        let start = Instant::now();
        let outcome = time::timeout(POLL_TIMEOUT, request(target)).await;
        let elapsed = start.elapsed();
        self.metrics.duration.observe(elapsed.as_secs_f64());
        match outcome.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            // The endpoint may have been closed meanwhile by a reload.
            Err(_)
                if !self
                    .targets
                    .borrow()
                    .iter()
                    .any(|&addr| reachable(addr) == target) => {}
            Err(error) => {
                self.metrics.failures.inc();
                self.problems
                    .raise_with(failure(target, &error), |problem| {
                        warn!(
                            target: "plugin", plugin = "health", %error,
                            problem = problem.kind.code, hint = problem.remedy,
                            "Local health request to \"http://{target}{HEALTH}\" failed"
                        );
                    });
            }
            Ok(()) if elapsed > SLOW_THRESHOLD => warn!(
                target: "plugin", plugin = "health", seconds = elapsed.as_secs_f64(),
                "Local health request to \"http://{target}{HEALTH}\" took more than 1s"
            ),
            Ok(()) => {
                self.problems.clear(HEALTH_CHECK_FAILS, &target.to_string());
            }
        }
    }
}

fn failure(target: SocketAddr, error: &io::Error) -> Problem {
    let title = format!("The server cannot reach its own {HEALTH} endpoint at {target}.");
    Problem::new(HEALTH_CHECK_FAILS, target.to_string(), title)
        .with_detail(format!("{error}. Health checks from outside may fail too."))
        .with_remedy(
            "Check that this host has the address and that no firewall blocks it, and that the \
             server has CPU time and file descriptors left.",
        )
        .with_plugin("health")
}

/// Requests `/health` from `target`, and fails unless the status is 200.
async fn request(target: SocketAddr) -> io::Result<()> {
    let host = &target.ip().to_string();
    let request = GetRequest {
        host,
        path: HEALTH,
        tls: None,
        max_body: 0,
    };
    match request
        .send(TcpStream::connect(target).await?)
        .await
        .map_err(io::Error::other)?
    {
        (200, _) => Ok(()),
        (status, _) => Err(io::Error::other(format!("HTTP/1.1 {status}"))),
    }
}

/// Returns the address for connecting to one of our own listeners.
fn reachable(local: SocketAddr) -> SocketAddr {
    let ip = match local.ip() {
        // A wildcard IPv6 listener accepts IPv4 as well.
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) | IpAddr::V6(Ipv6Addr::UNSPECIFIED) => {
            Ipv4Addr::LOCALHOST.into()
        }
        ip => ip,
    };
    let mut target = local;
    target.set_ip(ip);
    target
}

/// The time between two probes. CoreDNS probes every second, which keeps an idle host awake.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

const POLL_TIMEOUT: Duration = Duration::from_secs(3);

/// A probe that takes longer than this is logged as a warning.
const SLOW_THRESHOLD: Duration = Duration::from_secs(1);
