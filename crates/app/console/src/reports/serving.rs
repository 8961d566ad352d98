//! `/serving`: tells a load balancer or keepalived whether this host should get the queries.
//!
//! The check fails only while another member can do better, so the last host that answers keeps them.

use std::time::Duration;

use portolan_runtime::clock::now;
use portolan_telemetry::admin::{AdminResponse, AdminRoute, EndpointKind, RouteAccessLevel};
use portolan_telemetry::readiness::ReadinessStatus;
use serde::{Deserialize, Serialize};

use super::report::{BlockingReport, ListReport};
use crate::Console;
use crate::active::ActiveConfigSnapshot;
use crate::http::get;

/// How well a member answers its clients, from worst to best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ServiceLevel {
    #[default]
    Stopping,
    NoUpstream,
    /// It has not loaded all names or settings yet.
    Starting,
    ListMissing,
    Full,
}

/// The interval at which a server without forwarded queries probes its upstreams, while it is checked.
const PROBE_INTERVAL: Duration = Duration::from_secs(30);

impl Console {
    pub(crate) fn serving_route(&self) -> AdminRoute {
        AdminRoute {
            serves: EndpointKind::Health,
            access: RouteAccessLevel::Anyone,
            ..get("/serving", self, async |console, _| {
                match console.reason_to_yield() {
                    Some(reason) => AdminResponse::Unavailable(reason.to_owned()),
                    None => AdminResponse::Text("OK".to_owned()),
                }
            })
        }
    }

    pub(super) fn service_level(
        &self,
        config: &ActiveConfigSnapshot,
        blocking: Option<&BlockingReport>,
    ) -> ServiceLevel {
        let readiness = self.0.readiness.status();
        // Without its engine a server is not ready either, but only its own containers are affected.
        let is_loading = readiness != ReadinessStatus::Ready && !config.is_docker_unreachable();
        let works = config.default_forwards().map(|stanza| stanza.works()).max();
        match blocking {
            _ if readiness == ReadinessStatus::ShuttingDown => ServiceLevel::Stopping,
            _ if works == Some(false) => ServiceLevel::NoUpstream,
            _ if is_loading || self.0.settings.is_incomplete() => ServiceLevel::Starting,
            Some(blocking) if blocking.lists.iter().any(ListReport::is_missing) => {
                ServiceLevel::ListMissing
            }
            _ => ServiceLevel::Full,
        }
    }

    /// Returns why the queries should go to another host, if they should.
    fn reason_to_yield(&self) -> Option<&'static str> {
        self.probe_if_idle();
        let (own, members) = (self.own_facts(), self.0.reports.members());
        let reports = members
            .iter()
            .filter(|member| member.is_reporting())
            .filter_map(|member| member.report());
        let has_better = reports.into_iter().any(|other| {
            other.facts.is_resolver == own.is_resolver && other.facts.service > own.service
        });
        match own.service {
            ServiceLevel::Stopping => Some("the server is stopping"),
            ServiceLevel::NoUpstream if has_better => {
                Some("no upstream answers, and another member can do better")
            }
            ServiceLevel::Starting if has_better => {
                Some("the server is starting, and another member can do better")
            }
            ServiceLevel::ListMissing if has_better => {
                Some("a list cannot be loaded, and another member can do better")
            }
            _ => None,
        }
    }

    /// Probes the upstreams of a standby, whose clients would otherwise be the first to find them gone.
    fn probe_if_idle(&self) {
        let mut last_probe = self.0.reports.last_probe.lock();
        if last_probe.is_some_and(|last| now() < last + PROBE_INTERVAL) {
            return;
        }
        *last_probe = Some(now());
        if self.0.traffic.last_minute().0.upstream == 0 {
            self.0
                .active_config
                .load()
                .default_forwards()
                .for_each(|stanza| stanza.request_probes());
        }
    }
}
