//! Starts the stanzas of a server block, and keeps the addresses from their files and host names up
//! to date.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use portolan_problems::ProblemReporter;
use portolan_proto::{Name, Qname, Rtype};
use portolan_runtime::clock::{next_tick, now};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout};

use super::lookup::BootstrapServers;
use super::origin::{UpstreamAddressSource, main_target_count, targets};
use super::resolv_conf::CHECK_INTERVAL;
use super::upstreams::UpstreamSet;
use super::{ForwardStanza, build_upstreams, monitor};
use crate::MAX_UPSTREAMS;
use crate::problems::UpstreamOutage;
use crate::special_use::ZoneOrigin;
use crate::upstream::Upstream;

/// The time that startup waits for host names to resolve. Local names are not served meanwhile.
const START_TIMEOUT: Duration = Duration::from_millis(500);

/// The time that a reload waits for new host names to resolve. The previous configuration keeps
/// serving meanwhile.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(4);

/// A `forward` stanza that has read its files, but has not resolved its host names or started its
/// tasks.
#[derive(Debug)]
pub struct UnstartedForwardStanza {
    pub(super) forward: Arc<ForwardStanza>,
    pub(super) origins: Vec<UpstreamAddressSource>,
}

/// The `forward` directives of the running configuration, indexed so that their replacements can
/// inherit state on reload.
#[derive(Debug, Default)]
pub struct PreviousForwardStanzas {
    by_scope: BTreeMap<Vec<Name>, Vec<Arc<ForwardStanza>>>,
}

struct UpstreamRefreshTask {
    forward: Weak<ForwardStanza>,
    origins: Vec<UpstreamAddressSource>,
    block: Arc<[Weak<ForwardStanza>]>,
    reporter: ProblemReporter,
}

impl UnstartedForwardStanza {
    /// Starts the stanzas of one server block, and waits briefly for their host names.
    ///
    /// `previous` are the stanzas that a reload replaces. Their addresses stay in use for the host
    /// names and files that yield none at the moment.
    pub async fn start(
        block: Vec<Self>,
        previous: &PreviousForwardStanzas,
    ) -> Vec<Arc<ForwardStanza>> {
        let stanzas: Vec<_> = block
            .iter()
            .map(|unstarted| Arc::clone(&unstarted.forward))
            .collect();
        let siblings: Arc<[_]> = stanzas.iter().map(Arc::downgrade).collect();
        let mut look_ups = Vec::new();
        for (index, unstarted) in block.into_iter().enumerate() {
            let Self {
                forward,
                mut origins,
            } = unstarted;
            if let Some(predecessors) = previous.by_scope.get(&forward.scope) {
                inherit(&forward, &mut origins, predecessors);
            }
            let is_waiting = origins.iter().any(UpstreamAddressSource::awaits_look_up);
            let maintenance = UpstreamRefreshTask {
                forward: Arc::downgrade(&forward),
                origins,
                block: Arc::clone(&siblings),
                reporter: ProblemReporter::new(),
            };
            maintenance.publish(&forward);
            let (done, look_up) = oneshot::channel();
            look_ups.extend(is_waiting.then_some(look_up));

            let wakeup = Arc::clone(&forward.settings.monitor_wakeup);
            let later = stanzas.get(index + 1..).unwrap_or_default();
            let has_next = has_next_stanza(&forward, later);
            let monitor = monitor::run(
                Arc::downgrade(&forward),
                forward.scope.clone(),
                has_next,
                wakeup,
            );
            let tasks = async {
                tokio::join!(maintenance.run(done), monitor);
            };
            let token = forward.settings.token.clone();
            forward
                .context
                .tracker
                .spawn(token.run_until_cancelled_owned(Box::pin(tasks)));
        }

        let wait = if previous.by_scope.is_empty() {
            START_TIMEOUT
        } else {
            RELOAD_TIMEOUT
        };
        drop(timeout(wait, join_all(look_ups)).await);
        stanzas
    }
}

impl FromIterator<Arc<ForwardStanza>> for PreviousForwardStanzas {
    fn from_iter<I: IntoIterator<Item = Arc<ForwardStanza>>>(stanzas: I) -> Self {
        let mut by_scope = BTreeMap::<_, Vec<_>>::new();
        for stanza in stanzas {
            let scope = stanza.scope.clone();
            by_scope.entry(scope).or_default().push(stanza);
        }
        Self { by_scope }
    }
}

impl UpstreamRefreshTask {
    /// Runs until the stanza is dropped. Drops `done` when the first lookups have finished.
    async fn run(mut self, done: oneshot::Sender<()>) {
        let mut done = Some(done);
        loop {
            let Some(forward) = self.forward.upgrade() else {
                return;
            };
            let resolver = forward.config.resolver.clone();
            drop(forward);
            let servers = |name: &Name| BootstrapServers {
                resolver: resolver.clone(),
                upstreams: lookup_upstreams(&self.block, name),
            };
            join_all(self.origins.iter_mut().map(|origin| origin.check(&servers))).await;
            let Some(upstreams) = self.forward.upgrade().map(|forward| self.publish(&forward))
            else {
                return;
            };
            // This tells the start of the stanza that the first lookups have finished.
            drop(done.take());

            for upstream in upstreams.iter() {
                upstream.transports.sweep_idle().await;
            }
            drop(upstreams);

            let next_check: Instant = next_tick(now(), CHECK_INTERVAL).into();
            let wake = self
                .origins
                .iter()
                .filter_map(UpstreamAddressSource::due)
                .fold(next_check, Instant::min);
            sleep_until(wake).await;
        }
    }

    /// Passes the state of the upstream sources to the stanza and the problem registry, and returns
    /// the upstreams.
    fn publish(&self, forward: &ForwardStanza) -> Arc<Vec<Arc<Upstream>>> {
        let known = Arc::clone(forward.upstreams.load().all());
        let current = build_upstreams(&targets(&self.origins), &known, &forward.settings);
        let mut has_changed = !current
            .iter()
            .map(Arc::as_ptr)
            .eq(known.iter().map(Arc::as_ptr));
        if has_changed {
            let main_count = main_target_count(&self.origins, &forward.config);
            forward
                .upstreams
                .store(Arc::new(UpstreamSet::new(current, main_count)));
        }
        let first_backup = self
            .origins
            .len()
            .saturating_sub(forward.config.backup_count);
        let unavailable: Vec<_> = self
            .origins
            .iter()
            .enumerate()
            .filter_map(|(index, origin)| {
                Some(UpstreamOutage {
                    is_backup: index >= first_backup,
                    ..origin.outage()?
                })
            })
            .collect();
        has_changed |= !unavailable.is_empty() || !forward.unavailable.load().is_empty();
        forward.unavailable.store(Arc::new(unavailable));
        forward.origins.store(Arc::new(
            self.origins
                .iter()
                .filter_map(UpstreamAddressSource::snapshot)
                .collect(),
        ));
        super::origin::report(&self.origins, &forward.scope, &self.reporter);
        if has_changed {
            forward.settings.monitor_wakeup.notify_one();
        }
        Arc::clone(forward.upstreams.load().all())
    }
}

/// Returns whether `forward` may pass queries on, and one of the `later` stanzas covers all its zones.
fn has_next_stanza(forward: &ForwardStanza, later: &[Arc<ForwardStanza>]) -> bool {
    // In a long list, the directive that takes the rest is at the end.
    forward.may_fall_through()
        && later
            .iter()
            .rev()
            .any(|next| forward.scope.iter().all(|zone| next.config.covers(zone)))
}

/// Inherits the resolved addresses, the connections and the refused clients from the stanzas before
/// a reload.
fn inherit(
    forward: &ForwardStanza,
    origins: &mut [UpstreamAddressSource],
    previous: &[Arc<ForwardStanza>],
) {
    for old in previous {
        for origin in &mut *origins {
            origin.inherit(&old.origins.load());
        }
        if old.clients == forward.clients {
            let refusals = old.refusals.lock().clone();
            *forward.refusals.lock() = refusals;
        }
    }
    let old_upstreams: Vec<_> = previous
        .iter()
        .flat_map(|old| old.upstreams.load().all().to_vec())
        .collect();
    let upstreams = targets(origins)
        .into_iter()
        .take(MAX_UPSTREAMS)
        .map(|target| Upstream::new(target, &forward.settings, &old_upstreams))
        .collect();
    let main_count = main_target_count(origins, &forward.config);
    forward
        .upstreams
        .store(Arc::new(UpstreamSet::new(upstreams, main_count)));
}

/// Returns the upstreams that a client's query for `name` would reach, by stanza. Upstreams that
/// are given by name are left out, so that none decides on its own address. A name with a single
/// label is local, and is not sent to public addresses. The directives after `forward .` follow,
/// because its own upstreams may all have names, or be down.
pub(super) fn lookup_upstreams(
    block: &[Weak<ForwardStanza>],
    name: &Name,
) -> Vec<Vec<Arc<Upstream>>> {
    let qname = Qname::from(name);
    let mut found = Vec::new();
    let stanzas = block
        .iter()
        .filter_map(Weak::upgrade)
        .filter(|stanza| stanza.claims(&qname));
    for stanza in stanzas {
        let is_in_block =
            stanza.zones.is_empty() || stanza.zones.iter().any(|zone| name.is_within(zone));
        let withheld = stanza.withholds(&qname, Rtype::A);
        // For a name such as `dns.lan`, a later directive may have the router that this one lacks.
        let is_answered_here = withheld.is_some_and(|zone| zone.origin != ZoneOrigin::Default);
        if !is_in_block || is_answered_here {
            break;
        }
        let origins = stanza.origins.load();
        let is_usable = |upstream: &&Arc<Upstream>| {
            let addr = upstream.target().addr;
            // An upstream that is given by name must not decide on its own address.
            if origins.iter().any(|origin| origin.is_host_of(addr)) {
                return false;
            }
            // A single label is a local name, which public servers must not see.
            name.label_count() > 1 || upstream.is_local()
        };
        if withheld.is_none() {
            let upstreams = stanza.upstreams_for(&qname, Rtype::A);
            found.push(upstreams.main().iter().filter(is_usable).cloned().collect());
            if !upstreams.backups().is_empty() {
                found.push(
                    upstreams
                        .backups()
                        .iter()
                        .filter(is_usable)
                        .cloned()
                        .collect(),
                );
            }
        }
        // A zone's names may be private, so they do not go to a later directive.
        if !stanza.config.from.is_root() && !stanza.may_fall_through() {
            break;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use portolan_runtime::Tasks;
    use portolan_testkit::upstream::FakeUpstream;
    use prometheus::Registry;

    use super::*;
    use crate::stanza::lookup::addresses;
    use crate::{ForwardConfig, ForwardContext, ForwardMetrics, UpstreamConfig};

    #[tokio::test]
    async fn a_name_goes_only_to_the_upstreams_that_it_is_forwarded_to() {
        let [corp, router, public] =
            ["10.0.0.1:53", "192.168.1.1:53", "203.0.113.53:53"].map(|it| it.parse().unwrap());
        let stanzas = [
            stanza("corp.example", &[corp]).await,
            stanza(".", &[router, public]).await,
        ];
        let block = stanzas.each_ref().map(Arc::downgrade);
        for (name, expected) in [
            ("dns.corp.example", &[corp][..]),
            ("dns.example.org", &[router, public]),
            ("dns.home.arpa", &[router]),
            ("unbound", &[router]),
            ("localhost", &[]),
        ] {
            let found: Vec<_> = lookup_upstreams(&block, &name.parse().unwrap())
                .concat()
                .iter()
                .map(|upstream| upstream.target().addr)
                .collect();
            assert_eq!(found, expected, "{name}");
        }
    }

    #[tokio::test]
    async fn a_later_directive_stands_in_only_for_one_that_forwards_all_names() {
        let public = ["203.0.113.53:53".parse().unwrap()];
        for (from, expected) in [(".", 1), ("example.org", 0)] {
            let stanzas = [stanza(from, &public).await, stanza(".", &public).await];
            stanzas[0]
                .upstreams
                .store(Arc::new(UpstreamSet::new(Vec::new(), 0)));
            let found = lookup_upstreams(
                &stanzas.each_ref().map(Arc::downgrade),
                &"dns.example.org".parse().unwrap(),
            );
            assert_eq!(found.concat().len(), expected, "{from}");
        }
    }

    #[tokio::test]
    async fn a_private_host_name_skips_public_upstreams_and_reaches_a_later_router() {
        let public = "203.0.113.53:53".parse().unwrap();
        let router = "192.168.1.1:53".parse().unwrap();
        let stanzas = [stanza(".", &[public]).await, stanza(".", &[router]).await];
        let block = stanzas.each_ref().map(Arc::downgrade);
        for name in ["dns.lan", "unbound"] {
            let found: Vec<_> = lookup_upstreams(&block, &name.parse().unwrap())
                .concat()
                .iter()
                .map(|upstream| upstream.target().addr)
                .collect();
            assert_eq!(found, [router], "{name}");
        }
    }

    #[tokio::test]
    async fn the_system_resolver_comes_before_upstreams_and_resolver_replaces_both() {
        let upstream = FakeUpstream::answering().await.unwrap();
        let stanza = stanza(".", &[upstream.addr()]).await;
        let servers = |resolver| BootstrapServers {
            resolver,
            upstreams: vec![stanza.upstreams.load().all().to_vec()],
        };
        let found = addresses("dns.localhost", 53, |_| servers(Vec::new())).await;
        assert!(found.unwrap().addresses[0].ip().is_loopback());

        let silent = FakeUpstream::black_hole().await.unwrap();
        let found = addresses("dns.test", 53, |_| servers(vec![silent.addr()])).await;
        found.unwrap_err();
        assert_eq!(upstream.count(), 0);
    }

    /// Builds a stanza without starting it.
    async fn stanza(from: &str, upstreams: &[SocketAddr]) -> Arc<ForwardStanza> {
        let families = ForwardMetrics::register(&Registry::new()).unwrap();
        let context = ForwardContext::new(&Tasks::default(), families);
        let config = ForwardConfig {
            from: from.parse().unwrap(),
            upstreams: upstreams
                .iter()
                .copied()
                .map(UpstreamConfig::Addr)
                .collect(),
            ..ForwardConfig::default()
        };
        ForwardStanza::prepare(Vec::new(), config, &context)
            .await
            .unwrap()
            .forward
    }
}
