//! Tests of containers whose ports are not reached at all of the host's usual addresses.

use std::net::IpAddr;

use portolan_proto::Rdata;
use serde_json::Value;
use tokio::sync::watch;

use super::*;

const FIRST: &str = "192.0.2.1";
const SECOND: &str = "192.0.2.2";

/// An inventory on a host with two addresses, and the address records that it has emitted.
struct TwoAddresses {
    inventory: ContainerInventory,
    second_ips: watch::Sender<Vec<IpAddr>>,
    rows: BTreeMap<(TableLayerId, RecordSource), Vec<RecordRow>>,
    now: Instant,
}

#[test]
fn a_name_points_to_the_second_address_only_if_its_container_listens_nowhere_else() {
    for (published, expected) in [
        (&[SECOND][..], SECOND),
        (&[SECOND, "127.0.0.1"], SECOND),
        (&[SECOND, FIRST], FIRST),
        (&[SECOND, "0.0.0.0"], FIRST),
        (&["127.0.0.1"], FIRST),
        (&["172.17.0.1"], FIRST),
        (&[], FIRST),
    ] {
        let mut host = TwoAddresses::new(|_| {});
        host.list(&[entry("c1", "a.example", published)]);
        assert_eq!(host.addresses("a.example."), [expected], "{published:?}");
    }
}

#[test]
fn a_target_or_host_ip_or_the_rule_of_a_proxy_wins() {
    for (label, value, expected) in [
        ("portolan.target", "host", [FIRST, FIRST]),
        (
            "traefik.http.routers.a.rule",
            "Host(`a.example`)",
            [FIRST, SECOND],
        ),
        ("caddy", "*.example", [FIRST, FIRST]),
    ] {
        let mut container = entry("c1", "a.example b.example", &[SECOND]);
        container["Labels"][label] = value.into();
        let mut host = TwoAddresses::new(|_| {});
        host.list(&[container]);
        let found = [host.addresses("a.example."), host.addresses("b.example.")];
        assert_eq!(found.concat(), expected, "{label}");
    }
    let mut host = TwoAddresses::new(|it| it.settings.host.addresses = vec![ip(FIRST)]);
    host.list(&[entry("c1", "a.example", &[SECOND])]);
    assert_eq!(host.addresses("a.example."), [FIRST]);
}

#[test]
fn a_new_container_never_has_the_first_address_while_its_ports_are_unknown() {
    let listed = [entry("c1", "a.example", &[SECOND])];
    let found = crate::engine::list::parse(&json!(listed).to_string()).remove(0);
    for outcome in [
        ContainerInspectResult::Found(found),
        ContainerInspectResult::Refused,
    ] {
        let mut host = TwoAddresses::new(|_| {});
        let requested = host.run(|it, now| it.handle_event(started("c1", "a.example"), now));
        assert!(host.addresses("a.example.").is_empty());
        if host
            .run(|it, now| it.handle_inspect(&requested.inspect[0], outcome, now))
            .relist
        {
            host.list(&listed);
        }
        assert_eq!(host.addresses("a.example."), [SECOND]);
    }
}

#[test]
fn a_container_in_a_shared_network_has_the_ports_of_its_owner_without_an_inspection() {
    let mut sidecar = entry("c1", "a.example", &[]);
    sidecar["HostConfig"] = json!({ "NetworkMode": "container:c2" });
    let mut host = TwoAddresses::new(|_| {});
    let listed = host.list(&[sidecar, entry("c2", "b.example", &[SECOND])]);
    assert_eq!(
        (host.addresses("a.example."), listed.inspect),
        (vec![SECOND.to_owned()], Vec::new())
    );
}

#[test]
fn a_container_without_ports_does_not_join_a_name_at_the_second_address() {
    let mut host = TwoAddresses::new(|config| config.settings.linger = Duration::ZERO);
    let worker = || entry("c1", "a.example worker.example", &[]);
    host.list(&[worker(), entry("c2", "a.example", &[SECOND])]);
    assert_eq!(host.addresses("a.example."), [SECOND]);
    assert_eq!(host.addresses("worker.example."), [FIRST]);
    host.list(&[worker()]);
    assert_eq!(host.addresses("a.example."), [FIRST]);
}

#[test]
fn a_stopped_container_at_the_second_address_yields_to_a_running_one() {
    let mut host = TwoAddresses::new(|config| {
        config.settings.linger = Duration::ZERO;
        config.settings.keeps_stopped = true;
    });
    host.list(&[
        entry("c1", "a.example", &[]),
        entry("c2", "a.example", &[SECOND]),
    ]);
    host.run(|it, now| it.handle_event(event("c2", ContainerEventAction::Stop), now));
    let active: Vec<&Rdata> = host
        .rows
        .values()
        .flatten()
        .filter(|row| row.is_active())
        .map(|row| &row.rdata)
        .collect();
    assert_eq!(active, [&Rdata::from(ip(FIRST))]);
}

#[test]
fn names_follow_an_address_that_comes_late_and_stay_when_it_moves_away() {
    let mut host = TwoAddresses::new(|_| {});
    host.set_second_ips(&[]);
    host.list(&[entry("c1", "a.example", &[SECOND])]);
    assert_eq!(host.addresses("a.example."), [FIRST]);
    host.set_second_ips(&[SECOND]);
    assert_eq!(host.addresses("a.example."), [SECOND]);
    host.set_second_ips(&[]);
    assert_eq!(host.addresses("a.example."), [SECOND]);
}

#[test]
fn a_port_that_is_published_only_for_ipv4_gets_no_ipv6_address() {
    let both = [FIRST, "2001:db8::1"];
    for (published, expected) in [
        (&["0.0.0.0"][..], &[FIRST][..]),
        (&[FIRST], &[FIRST]),
        (&["0.0.0.0", "::"], &both),
        (&[""], &both),
        (&["127.0.0.1"], &both),
        (&[], &both),
    ] {
        let mut host =
            TwoAddresses::new(|config| config.host_ips = watch::channel(both.map(ip).to_vec()).1);
        host.list(&[entry("c1", "a.example", published)]);
        assert_eq!(host.addresses("a.example."), expected, "{published:?}");
    }
}

impl TwoAddresses {
    fn new(adjust: impl FnOnce(&mut DockerConfig)) -> Self {
        let second_ips = watch::Sender::new(vec![ip(SECOND)]);
        let InventoryFixture { inventory, now, .. } = InventoryFixture::new(|config| {
            config.second_ips = second_ips.subscribe();
            adjust(config);
        });
        Self {
            inventory,
            second_ips,
            rows: BTreeMap::new(),
            now,
        }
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
        actions
    }

    fn list(&mut self, entries: &[Value]) -> ContainerInventoryActions {
        self.inventory.mirror.begin_list(self.now);
        let list = crate::engine::list::parse(&json!(entries).to_string());
        self.run(|inventory, now| inventory.handle_list(list, now))
    }

    fn set_second_ips(&mut self, texts: &[&str]) {
        self.second_ips
            .send_replace(texts.iter().copied().map(ip).collect());
        self.run(|inventory, now| inventory.handle_host_ips(vec![ip(FIRST)], now));
    }

    fn addresses(&self, name: &str) -> Vec<String> {
        self.rows
            .values()
            .flatten()
            .filter(|row| row.owner.to_string() == name)
            .map(|row| match row.rdata {
                Rdata::A(address) => address.to_string(),
                Rdata::Aaaa(address) => address.to_string(),
                _ => panic!("{row:?}"),
            })
            .collect()
    }
}

/// Returns the list entry of a container whose port is published at the given addresses.
fn entry(id: &str, names: &str, published: &[&str]) -> Value {
    let port = |ip| json!({ "IP": ip, "Type": "tcp", "PrivatePort": 80, "PublicPort": 80 });
    json!({
        "Id": id,
        "Names": [format!("/name-{id}")],
        "Labels": labels(names),
        "Ports": published.iter().map(port).collect::<Value>(),
        "NetworkSettings": {},
        "State": "running",
    })
}

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}
