//! Collects the report of this member.

use std::collections::BTreeSet;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::Ordering;

use portolan_cluster::{MEMBER_ABSENT, MEMBER_MISSING, MEMBER_OFF, MemberState};
use portolan_forward::{ChoiceOverride, UpstreamOrigin, UpstreamZone};
use portolan_household::SettingKind;
use portolan_inspection::ActiveConfigSnapshot;
use portolan_inspection::status::problems;
use portolan_inspection::status::problems::DetailedProblem;
use portolan_runtime::clock::{now, time_of_day};

use crate::reachability::DNS_UNREACHABLE;
use crate::report::{
    BlockingReport, DNS_PORT, MemberFacts, MemberReport, UpstreamsReport, ZoneReport,
};
use crate::reporter::MemberReporter;

const MAX_LISTS: usize = 64;

const MAX_ZONES: usize = 32;

const MAX_UPSTREAMS: usize = 4;

const MAX_PUBLIC_UPSTREAMS: usize = 16;

const MAX_LISTENERS: usize = 16;

impl MemberReporter {
    /// Returns this member's current report.
    pub(crate) fn own_report(&self) -> MemberReport {
        let number = self.reports.next_number.fetch_add(1, Ordering::Relaxed);
        let mut problems = problems::own(self.view.redact);
        // Each member has its own list of hosts, and a restart would make all of them send new reports.
        let is_about_absence = |problem: &DetailedProblem| {
            [MEMBER_ABSENT, MEMBER_MISSING, MEMBER_OFF]
                .into_iter()
                .any(|kind| problem.item.is_kind(kind))
        };
        problems.retain(|problem| !is_about_absence(problem));
        // Each member finds the other differences by itself, but none can test its own firewall.
        let unreachable = self
            .reports
            .differences
            .active()
            .into_iter()
            .filter(|active| active.problem.kind == DNS_UNREACHABLE);
        problems.extend(unreachable.map(|active| DetailedProblem::new(active, self.view.redact)));
        problems.sort_by_key(|problem| problem.item.rank());
        let time = time_of_day();
        MemberReport {
            number,
            clock: time.clock.as_secs(),
            is_clock_trusted: time.remembered.is_none(),
            facts: self.own_facts(),
            revisions: self.reports.own_revisions.lock().clone(),
            ..MemberReport::of_problems(problems)
        }
    }

    pub(crate) fn own_facts(&self) -> MemberFacts {
        let config = self.view.active_config.load();
        let settings = self.view.settings.snapshot();
        let mut blocking = self
            .plugins
            .iter()
            .find_map(|plugin| plugin.blocking_report());
        for list in blocking.iter_mut().flat_map(|blocking| &mut blocking.lists) {
            list.name = (self.view.redact)(&list.name);
        }
        if let Some(BlockingReport { lists, .. }) = &mut blocking {
            lists.sort_by_key(|list| list.rules.is_some());
            lists.truncate(MAX_LISTS);
        }
        let own = self
            .view
            .clusters
            .members()
            .into_iter()
            .find(|member| member.state == MemberState::Local);
        let address = own
            .and_then(|member| member.address?.parse().ok())
            .as_ref()
            .map(SocketAddr::ip);
        let listeners = self.view.server.listeners();
        MemberFacts {
            is_resolver: config
                .resolvers()
                .any(|resolver| resolver.resolves_all_names().is_some()),
            service: self.service_level(&config),
            blocking,
            serves_custom_records: config.custom_records().next().is_some(),
            has_custom_records: settings
                .below(SettingKind::Records.prefix(), now())
                .next()
                .is_some(),
            upstreams: self.upstreams_report(&config),
            zones: zones(&config),
            address,
            is_address_local: address.is_some_and(|address| UdpSocket::bind((address, 0)).is_ok()),
            listeners: listeners
                .into_iter()
                .filter(|listener| listener.port == DNS_PORT)
                .map(|listener| listener.ip)
                .take(MAX_LISTENERS)
                .collect(),
        }
    }

    fn upstreams_report(&self, config: &ActiveConfigSnapshot) -> UpstreamsReport {
        let chosen = &self.view.upstreams;
        let cause = chosen.override_of(&UpstreamZone::Public);
        UpstreamsReport {
            takes_settings: chosen.are_enabled(),
            has_settings: !chosen.applied().choices.is_empty(),
            uses_variable: cause == Some(ChoiceOverride::Variable),
            public: config
                .public_upstreams()
                .iter()
                .take(MAX_PUBLIC_UPSTREAMS)
                .map(|upstream| (self.view.redact)(upstream))
                .collect(),
        }
    }
}

fn zones(config: &ActiveConfigSnapshot) -> Option<Vec<ZoneReport>> {
    let mut zones = BTreeSet::new();
    for block in &config.blocks {
        let served = block.zones.all().into_iter().map(|zone| ZoneReport {
            zone: zone.apex.to_string(),
            ..ZoneReport::default()
        });
        let forwarded = block
            .resolver
            .iter()
            .flat_map(|resolver| resolver.stanzas())
            .flat_map(|stanza| {
                let upstreams: BTreeSet<_> = stanza
                    .states()
                    .into_iter()
                    .filter_map(|upstream| upstream.address.parse().ok())
                    .take(MAX_UPSTREAMS)
                    .collect();
                stanza.forwarded_zones().iter().map(move |zone| ZoneReport {
                    zone: zone.to_string(),
                    upstreams: Some(upstreams.clone()),
                    is_setting: stanza.origin() == UpstreamOrigin::Setting,
                })
            });
        for zone in served.chain(forwarded) {
            zones.insert(zone);
            if zones.len() > MAX_ZONES {
                return None;
            }
        }
    }
    Some(zones.into_iter().collect())
}
