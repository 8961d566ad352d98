//! Tests of the names that come from the labels of reverse proxies.

use portolan_proto::Rdata;
use portolan_sites::{
    EngineProxies, EngineState, LeftOutReason, ProxyContainer, ProxyNetwork, ProxyProduct,
    PublishedPort,
};
use portolan_table::{DesiredRecord, DesiredRecordStore};
use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};
use tokio::sync::watch;

use super::*;
use crate::verdict::START_TIMEOUT;
use crate::{ContainerMatchReason, SummaryCache, WorkloadSummary};

const V4: &str = "192.0.2.1";
const V6: &str = "2001:db8::1";
const SECOND: &str = "192.0.2.2";

const RULE: &str = "traefik.http.routers.app.rule";
const APP: (&str, &str) = (RULE, "Host(`app.example.org`)");

type Adjustment = fn(&mut DockerConfig);

/// An inventory on a host with both address families, and all that it has emitted.
struct Home {
    inventory: ContainerInventory,
    rows: BTreeMap<(TableLayerId, RecordSource), Vec<RecordRow>>,
    desired: BTreeMap<RecordSource, Vec<DesiredRecord>>,
    now: Instant,
}

#[test]
fn a_wildcard_of_caddy_is_served_only_if_it_serves_unlisted_names() {
    let picks = ("caddy.@a.host", "a.example.org");
    let proxy = "{{upstreams 80}}";
    for (labels, is_served) in [
        (&[][..], false),
        (&[("caddy.tls.dns", "cloudflare {env.TOKEN}")], false),
        (&[("caddy.abort", "")], false),
        (&[("caddy.redir", "* /login")], false),
        (&[picks, ("caddy.some_plugin", "")], true),
        (&[("caddy.reverse_proxy", proxy)], true),
        (&[("caddy.1_reverse_proxy_2", "/api/* app:80")], true),
        (&[("caddy.reverse_proxy.to", "app:80")], true),
        (&[("caddy.file_server", ""), ("caddy.abort", "")], false),
        (&[("caddy.some_plugin", "")], true),
        (&[picks, ("caddy.reverse_proxy", "@a app:80")], false),
        (
            &[
                picks,
                ("caddy.handle", "@a"),
                ("caddy.handle.file_server", ""),
            ],
            false,
        ),
        (
            &[
                picks,
                ("caddy.handle_1", "@a"),
                ("caddy.handle_2.file_server", ""),
            ],
            true,
        ),
        (
            &[
                ("caddy.@a", "host a.example.org"),
                ("caddy.file_server", "@a"),
            ],
            false,
        ),
        (
            &[
                ("caddy.@a.host", "*.example.org"),
                ("caddy.file_server", "@a"),
            ],
            true,
        ),
        (
            &[
                ("caddy.@a.host", "*.{$DOMAIN}"),
                ("caddy.file_server", "@a"),
            ],
            true,
        ),
        (
            &[
                ("caddy.@a.not.host", "*.example.org"),
                ("caddy.file_server", "@a"),
            ],
            false,
        ),
        (
            &[
                ("caddy.@a.not.remote_ip", "private_ranges"),
                ("caddy.abort", "@a"),
                ("caddy.file_server", ""),
            ],
            true,
        ),
        (&[("caddy.file_server", "@elsewhere")], true),
        (
            &[
                ("caddy.route.2_file_server", ""),
                ("caddy.route.10_abort", ""),
            ],
            true,
        ),
        (
            &[
                ("caddy.route.file_server", ""),
                ("caddy.route.10_abort", ""),
            ],
            false,
        ),
        (&[("caddy.import", "elsewhere")], true),
        (
            &[
                ("caddy.import", "s"),
                ("caddy_1", "(s)"),
                ("caddy_1.tls", "internal"),
            ],
            false,
        ),
        (
            &[
                ("caddy.import", "s"),
                ("caddy_1", "(s)"),
                ("caddy_1.file_server", ""),
            ],
            true,
        ),
        (
            &[
                ("caddy.import", "s"),
                ("caddy_1", "(s)"),
                ("caddy_1.import", "s"),
            ],
            true,
        ),
        (
            &[
                ("caddy.invoke", "r"),
                ("caddy_1", "&(r)"),
                ("caddy_1.abort", ""),
            ],
            false,
        ),
        (&[("caddy.invoke", "elsewhere")], true),
        (
            &[("caddy_1", "*.example.org"), ("caddy_1.file_server", "")],
            true,
        ),
        (
            &[("caddy_1", "b.example.org"), ("caddy_1.file_server", "")],
            false,
        ),
    ] {
        let mut home = Home::new(|_| {});
        home.list(&[&[&[("caddy", "*.example.org")], labels].concat()]);
        assert_eq!(
            !home.values("*.example.org").is_empty(),
            is_served,
            "{labels:?}"
        );
    }
}

#[test]
fn a_site_that_rejects_all_names_but_some_gives_those() {
    let site = [("caddy", "*.example.org"), ("caddy.file_server", "")];
    for matcher in [
        ("caddy.@other", "not host a.example.org"),
        ("caddy.@other.not", "host a.example.org"),
        ("caddy.@other.not.host", "a.example.org"),
    ] {
        for (directive, exact, wildcard) in [("caddy.abort", 1, 0), ("caddy.header", 0, 1)] {
            let mut home = Home::new(|_| {});
            home.list(&[&[&site[..], &[matcher, (directive, "@other")]].concat()]);
            let counts = ["a.example.org", "*.example.org"].map(|name| home.values(name).len());
            assert_eq!(counts, [exact, wildcard], "{matcher:?} {directive}");
        }
    }
}

#[test]
fn snippets_that_double_at_each_import_are_not_expanded_to_their_end() {
    let mut labels = vec![
        ("caddy".to_owned(), "*.example.org".to_owned()),
        ("caddy.import".to_owned(), "s0".to_owned()),
    ];
    for number in 0..30 {
        labels.push((format!("caddy_{number}"), format!("(s{number})")));
        for copy in 0..2 {
            labels.push((
                format!("caddy_{number}.import_{copy}"),
                format!("s{}", number + 1),
            ));
        }
    }
    labels.push((format!("caddy{}", ".route".repeat(50_000)), String::new()));
    let labels: Vec<_> = labels.iter().map(|(key, text)| (&**key, &**text)).collect();
    let mut home = Home::new(|_| {});
    home.list(&[&labels]);
    assert_eq!(home.values("*.example.org"), [V4]);
}

#[test]
fn a_router_without_a_service_gives_its_exact_names_but_no_wildcard() {
    let rule = (RULE, "Host(`example.org`) || Host(`**.example.org`)");
    let noop = ("Traefik.http.routers.app.Service", "noop@internal");
    let other = ("traefik.http.routers.other.rule", "Host(`*.example.org`)");
    for (labels, expected) in [
        (&[rule][..], &[V4][..]),
        (&[rule, noop], &[]),
        (&[rule, noop, other], &[V4]),
    ] {
        let mut home = Home::new(|_| {});
        home.list(&[labels]);
        assert_eq!(home.values("*.example.org"), expected, "{labels:?}");
        assert_eq!(home.values("example.org"), [V4]);
    }
}

#[test]
fn no_rule_applies_to_own_labels_patterns_and_targets() {
    for (label, name) in [
        (("coredns.host.name", "app.example.org"), "app.example.org"),
        (("portolan.target", "host"), "app.example.org"),
        (("alias", "app"), "app.example.org"),
        (("coredns.host.name", "*.example.org"), "*.example.org"),
        (("portolan.target", "host"), "*.example.org"),
    ] {
        let mut home = Home::new(|config| {
            config.derived = Some(crate::NamePatternConfig {
                layer: TableLayerId(2),
                patterns: vec![NamePattern(vec![
                    NamePatternSegment::Value(NamePatternPlaceholder::Label("alias".into())),
                    NamePatternSegment::Text(".example.org".into()),
                ])],
                node: "node".into(),
            });
        });
        home.describe(&[(ProxyProduct::Traefik, bridge(&[]))]);
        home.list(&[&[APP, ("caddy", "*.example.org"), label]]);
        assert_eq!(home.values(name), [V4, V6], "{label:?}");
    }
}

#[test]
fn a_site_gets_a_detected_ipv6_address_only_on_request() {
    let cases: [(Adjustment, &[&str]); 5] = [
        (|_| {}, &[V4]),
        (
            |config| config.settings.host.asks_for_ipv6 = true,
            &[V4, V6],
        ),
        (
            |config| config.settings.host.addresses = vec![ip(V6)],
            &[V4, V6],
        ),
        (|config| config.exports_names = true, &[V4, V6]),
        (
            |config| config.host_ips = watch::channel(vec![ip(V6)]).1,
            &[V6],
        ),
    ];
    for (adjust, expected) in cases {
        let mut home = Home::new(adjust);
        home.list(&[&[APP]]);
        assert_eq!(home.values("app.example.org"), expected);
    }
}

#[test]
fn the_network_of_its_proxy_decides_whether_a_site_is_served_and_where() {
    let own = ProxyNetwork::Own(vec![ip("192.0.2.9")]);
    let plain = "http://app.example.org";
    for (address, network, expected) in [
        ("app.example.org", bridge(&[]), &[][..]),
        ("app.example.org", bridge(&[("0.0.0.0:8443", 443)]), &[V4]),
        (
            "app.example.org",
            bridge(&[("192.0.2.2:443", 443)]),
            &[SECOND],
        ),
        ("app.example.org", own, &["192.0.2.9"]),
        ("app.example.org:8080", ProxyNetwork::Host, &[V4]),
        ("http://app.example.org:8080", ProxyNetwork::Host, &[]),
        ("http://app.example.org:8080", ProxyNetwork::Unknown, &[V4]),
        (
            "http://app.example.org:8080, app.example.org",
            ProxyNetwork::Host,
            &[V4],
        ),
        ("app.example.org:80", bridge(&[("0.0.0.0:8080", 80)]), &[]),
        (plain, bridge(&[("0.0.0.0:8080", 80)]), &[]),
        (plain, bridge(&[("0.0.0.0:80", 80)]), &[V4]),
        (plain, bridge(&[("0.0.0.0:80", 8080)]), &[V4]),
    ] {
        let mut home = Home::new(|_| {});
        home.describe(&[(ProxyProduct::CaddyDockerProxy, network.clone())]);
        home.list(&[&[("caddy", address)]]);
        assert_eq!(
            home.values("app.example.org"),
            expected,
            "{address} {network:?}"
        );
    }
}

#[test]
fn the_hosts_of_matchers_listen_where_their_site_does() {
    let picks = ("caddy.@a.host", "a.example.org");
    for (labels, expected) in [
        (
            &[("caddy", "*.example.org"), ("caddy.bind", SECOND)][..],
            &[SECOND][..],
        ),
        (&[("caddy", "*.example.org"), ("caddy.bind", "::")], &[V4]),
        (&[("caddy", ":8080")], &[]),
        (&[("caddy", ":8080"), ("caddy.tls", "internal")], &[V4]),
        (&[("caddy", "{$ADDRESS}")], &[V4]),
        (&[("caddy", "(snippet)")], &[V4]),
        (&[], &[V4]),
    ] {
        let mut home = Home::new(|_| {});
        home.describe(&[(ProxyProduct::CaddyDockerProxy, ProxyNetwork::Host)]);
        home.list(&[&[labels, &[picks]].concat()]);
        assert_eq!(home.values("a.example.org"), expected, "{labels:?}");
    }
}

#[test]
fn a_network_counts_only_if_all_proxies_that_read_the_label_have_it() {
    let closed = (ProxyProduct::Traefik, bridge(&[]));
    for (proxies, expected) in [
        (vec![closed.clone(), closed.clone()], &[][..]),
        (
            vec![closed.clone(), (ProxyProduct::Traefik, ProxyNetwork::Host)],
            &[V4],
        ),
        (
            vec![
                closed.clone(),
                (ProxyProduct::Traefik, ProxyNetwork::Unknown),
            ],
            &[V4],
        ),
        (vec![(ProxyProduct::CaddyDockerProxy, bridge(&[]))], &[V4]),
    ] {
        let mut home = Home::new(|_| {});
        home.describe(&proxies);
        home.list(&[&[APP]]);
        assert_eq!(home.values("app.example.org"), expected, "{proxies:?}");
    }

    let mut home = Home::new(|_| {});
    home.describe(&[closed]);
    home.list(&[&[APP, ("caddy", "app.example.org")]]);
    assert_eq!(home.values("app.example.org"), [V4]);
}

#[test]
fn settings_and_remote_engines_overrule_the_network_of_a_proxy() {
    let own = ProxyNetwork::Own(vec![ip("192.0.2.9")]);
    let cases: [(Adjustment, ProxyNetwork); 3] = [
        (
            |config| config.settings.is_proxy_address_stated = true,
            bridge(&[]),
        ),
        (|config| config.settings.is_target_explicit = true, own),
        (
            |config| {
                config.settings.host.addresses = vec![ip(V4)];
                config.endpoint = EngineEndpoint::parse("ssh://nas.example", None).unwrap();
            },
            bridge(&[]),
        ),
    ];
    for (adjust, network) in cases {
        let mut home = Home::new(adjust);
        home.describe(&[(ProxyProduct::Traefik, network)]);
        home.list(&[&[APP]]);
        assert_eq!(home.values("app.example.org"), [V4]);
    }
}

#[test]
fn reverse_and_published_records_follow_the_rules() {
    let mut home = Home::new(|config| {
        config.settings.reverse = true;
        config.desired = Some(DesiredRecordStore::default());
        config.desires_all_names = true;
    });
    home.describe(&[(ProxyProduct::Traefik, bridge(&[]))]);
    home.list(&[&[(RULE, "Host(`app.example.org`) || Host(`app.lan`)")]]);
    assert_eq!(
        home.values(&Name::reverse(ip(V4)).to_string()),
        ["app.lan."]
    );
    assert!(home.values(&Name::reverse(ip(V6)).to_string()).is_empty());
    let desired: Vec<_> = home
        .desired
        .values()
        .flatten()
        .map(|record| (record.name.to_string(), record.data.clone()))
        .collect();
    assert_eq!(
        desired,
        [("app.lan.".to_owned(), vec![Rdata::from(ip(V4))])]
    );
}

#[test]
fn the_last_network_applies_while_the_proxy_is_replaced_or_the_engine_is_away() {
    let closed = [(ProxyProduct::Traefik, bridge(&[]))];
    let mut home = Home::new(|_| {});
    home.describe(&closed);
    home.list(&[&[APP]]);
    assert!(!home.describe(&[]).has_changed);
    assert!(!home.describe(&closed).has_changed);

    home.describe(&[]);
    home.run(|inventory, now| inventory.handle_proxies(&EngineState::Unknown, now));
    home.pass(START_TIMEOUT * 2);
    assert!(home.values("app.example.org").is_empty());

    // A proxy that stays away may have moved out of its container.
    home.describe(&[]);
    home.pass(START_TIMEOUT);
    assert_eq!(home.values("app.example.org"), [V4]);
    home.describe(&closed);
    assert!(home.values("app.example.org").is_empty());
}

#[test]
fn at_the_start_only_sites_wait_for_the_description_of_their_proxy() {
    let labels = [APP, ("coredns.host.name", "own.example.org")];
    let mut home = Home::starting(None);
    home.list(&[&labels]);
    assert!(home.values("app.example.org").is_empty());
    assert_eq!(home.values("own.example.org"), [V4, V6]);
    assert_eq!(home.inventory.load_state(), LoadState::Starting);
    home.describe(&[]);
    assert_eq!(home.values("app.example.org"), [V4]);
    assert_eq!(home.inventory.load_state(), LoadState::Complete);

    let mut home = Home::starting(None);
    home.list(&[&labels]);
    home.pass(Duration::from_secs(1));
    assert_eq!(home.values("app.example.org"), [V4]);
    assert_eq!(home.inventory.load_state(), LoadState::Complete);
}

#[test]
fn a_restart_neither_drops_a_site_nor_serves_one_before_its_proxy_runs() {
    let labels = [(RULE, "Host(`app.example.org`) || Host(`app.lan`)")];
    let mut before = Home::new(|_| {});
    before.describe(&[(ProxyProduct::Traefik, bridge(&[]))]);
    before.list(&[&labels]);
    let snapshot = before.inventory.snapshot();

    let mut home = Home::starting(Some(&snapshot));
    home.run(|inventory, now| inventory.restore(snapshot.items().collect(), now));
    home.list(&[&labels]);
    assert_eq!(home.values("app.lan"), [V4]);
    home.describe(&[]);
    assert_eq!(home.values("app.lan"), [V4]);
    assert!(home.values("app.example.org").is_empty());
}

#[test]
fn a_site_that_is_left_out_is_listed_and_explained_but_is_no_fault() {
    let mut home = Home::new(|_| {});
    home.describe(&[(ProxyProduct::Traefik, bridge(&[]))]);
    let picking = [
        ("caddy", "*.example.net"),
        ("caddy.@a.host", "a.example.net"),
    ];
    home.list(&[&[APP], &picking, &[("caddy", "*.example.net")]]);
    assert!(home.inventory.faults().is_empty());

    let snapshot = home.inventory.snapshot();
    let summaries = snapshot.summaries(&Name::root(), &mut SummaryCache::default(), home.now);
    let [tunnel, picking, certificate]: [WorkloadSummary; 3] = summaries.try_into().unwrap();
    let missing = tunnel.missing.unwrap();
    let reason = LeftOutReason::UnpublishedPort;
    assert_eq!(
        missing.reason,
        format!("Its site app.example.org is left out, because {reason}.")
    );
    assert_eq!(missing.label.unwrap(), "coredns.host.name=app.example.org");
    assert_eq!(picking.names, ["a.example.net."]);
    assert!(
        picking
            .left_out
            .unwrap()
            .starts_with("Its site *.example.net is left out")
    );
    assert_eq!(
        [tunnel.warning, picking.warning, certificate.warning],
        [None, None, None]
    );
    assert!(!certificate.missing.unwrap().label.unwrap().contains('*'));

    let left_out = |site: &str, reason| ContainerMatchReason::LeftOut {
        site: site.parse().unwrap(),
        reason,
        label: Some("coredns.host.name".to_owned()),
    };
    for (name, expected) in [
        ("app.example.org", left_out("app.example.org", reason)),
        (
            "www.example.net",
            left_out("*.example.net", LeftOutReason::IdleWildcard),
        ),
        ("a.example.net", ContainerMatchReason::Served(None)),
    ] {
        let matches = snapshot.find_matches(&name.parse().unwrap());
        let reasons: Vec<_> = matches.into_iter().map(|found| found.reason).collect();
        assert_eq!(reasons, [expected], "{name}");
    }
}

impl Home {
    fn new(adjust: impl FnOnce(&mut DockerConfig)) -> Self {
        let InventoryFixture { inventory, now, .. } = InventoryFixture::new(|config| {
            config.host_ips = watch::channel(vec![ip(V4), ip(V6)]).1;
            config.detected_ips = config.host_ips.clone();
            config.second_ips = watch::channel(vec![ip(SECOND)]).1;
            config.settings.traefik_labels = true;
            config.settings.caddy_labels = vec!["caddy".to_owned()];
            adjust(config);
        });
        Self {
            inventory,
            rows: BTreeMap::new(),
            desired: BTreeMap::new(),
            now,
        }
    }

    /// Creates a home whose proxies have yet to be described.
    fn starting(earlier: Option<&EngineSnapshot>) -> Self {
        let mut home = Self::new(|_| {});
        let networks = earlier.map(|snapshot| &snapshot.proxy_networks);
        home.inventory
            .begin_with_proxies(networks, &EngineState::Pending, home.now);
        home
    }

    fn run(
        &mut self,
        input: impl FnOnce(&mut ContainerInventory, Instant) -> ContainerInventoryActions,
    ) -> ContainerInventoryActions {
        let actions = input(&mut self.inventory, self.now);
        for change in &actions.changes {
            self.rows
                .insert((change.layer, change.source.clone()), change.rows.clone());
        }
        self.desired.extend(actions.desired.iter().cloned());
        actions
    }

    /// Completes the first sync with a running container for each list of labels.
    fn list(&mut self, containers: &[&[(&str, &str)]]) {
        let list = containers
            .iter()
            .enumerate()
            .map(|(number, labels)| {
                let labels = labels.iter().copied();
                ContainerFacts {
                    labels: Some(Arc::new(labels.collect())),
                    ..observed(&format!("c{number}"), "")
                }
            })
            .collect();
        self.inventory.mirror.begin_list(self.now);
        self.run(|inventory, now| {
            let mut actions = inventory.handle_list(list, now);
            inventory.complete_first_sync(now, &mut actions);
            actions
        });
    }

    fn describe(&mut self, proxies: &[(ProxyProduct, ProxyNetwork)]) -> ContainerInventoryActions {
        let containers = proxies
            .iter()
            .map(|(product, network)| {
                Arc::new(ProxyContainer {
                    product: Some(*product),
                    network: network.clone(),
                    ..ProxyContainer::default()
                })
            })
            .collect();
        let state = EngineState::Listed(EngineProxies {
            containers,
            ..EngineProxies::default()
        });
        self.run(|inventory, now| inventory.handle_proxies(&state, now))
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        if self
            .inventory
            .poll_timeout()
            .is_some_and(|at| at <= self.now)
        {
            self.run(ContainerInventory::handle_timeout);
        }
    }

    fn values(&self, name: &str) -> Vec<String> {
        let name: Name = name.parse().unwrap();
        self.rows
            .values()
            .flatten()
            .filter(|row| row.owner == name)
            .map(|row| match &row.rdata {
                Rdata::A(address) => address.to_string(),
                Rdata::Aaaa(address) => address.to_string(),
                Rdata::Ptr(name) | Rdata::Cname(name) => name.to_string(),
            })
            .collect()
    }
}

fn bridge(ports: &[(&str, u16)]) -> ProxyNetwork {
    let published = ports.iter().map(|&(host, container)| PublishedPort {
        host: host.parse().unwrap(),
        container,
    });
    ProxyNetwork::Bridge(published.collect())
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}
