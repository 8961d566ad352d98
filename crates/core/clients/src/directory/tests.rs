use std::net::SocketAddr;
use std::time::Duration;

use portolan_proto::{OPTION_SUBNET, Query, append_options, write_option};
use portolan_server::Transport;
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::*;
use crate::directive::ClientNameRule;
use crate::links::HostLinks;
use crate::pattern::ClientId;

fn directory() -> ClientDirectory {
    let clients = [
        ("guests", "192.0.2.0/24"),
        ("nas", "192.0.2.1"),
        ("tablet", "02:00:00:00:00:07"),
    ];
    let names = clients.map(|(name, id)| ClientNameRule {
        name: ClientName::parse(name).unwrap(),
        ids: vec![ClientId::parse(id).unwrap()],
    });
    ClientDirectory::new(&ClientSettings {
        names: names.into(),
        forwarders: vec!["198.51.100.1/32".parse().unwrap()],
    })
}

/// Identifies the client of a query for the root that has these EDNS options.
fn identify(sender: &str, options: &[(u16, &[u8])]) -> ClientIdentity {
    let mut message = vec![0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 1, 0, 1];
    message.extend([0, 0, 41, 4, 0, 0, 0, 0, 0, 0, 0]);
    append_options(&mut message, |out| {
        for (code, data) in options {
            write_option(out, *code, data);
        }
    });
    let address = SocketAddr::new(sender.parse().unwrap(), 53);
    directory().identify(&DnsRequest {
        query: &Query::read(&message).unwrap(),
        client: address,
        local: address,
        transport: Transport::Udp,
    })
}

#[test]
fn the_mac_address_wins_and_then_the_narrowest_range() {
    let subnet = [0, 1, 32, 0, 192, 0, 2, 1];
    let mac = [2, 0, 0, 0, 0, 7];
    let options = [(OPTION_SUBNET, &subnet[..]), (65001, &mac[..])];
    assert_eq!(identify("::ffff:192.0.2.9", &[]).to_string(), "guests");
    assert_eq!(identify("198.51.100.1", &options[..1]).to_string(), "nas");
    assert_eq!(identify("198.51.100.1", &options).to_string(), "tablet");
    let mac_only = identify("198.51.100.1", &options[1..]);
    assert_eq!(mac_only.to_string(), "tablet");
    let other = identify("198.51.100.2", &options);
    assert_eq!(other, ClientIdentity::unnamed([198, 51, 100, 2].into()));
}

#[test]
fn configured_clients_are_found_by_name_before_their_first_query() {
    let directory = directory();
    for (name, is_placeholder) in [("guests", false), ("nas", false), ("tablet", true)] {
        let found = directory.by_name(ClientName::parse(name).unwrap()).unwrap();
        assert_eq!(found.is_placeholder, is_placeholder, "{name}");
        let simulated = directory.by_address(found.identity.address);
        assert_eq!(simulated.to_string(), name);
    }
    assert_eq!(directory.by_name(ClientName::parse("tv").unwrap()), None);
    assert_eq!(directory.list().len(), 3);
}

#[tokio::test]
async fn a_task_ends_when_its_configuration_is_replaced() {
    let directory = ClientDirectory::default();
    let settings = ClientSettings::default();
    let generation = directory.configure(&settings, None);
    let task = Arc::clone(&directory.0).run(Handle::current(), generation);
    directory.configure(&settings, None);
    timeout(Duration::from_secs(5), task).await.unwrap();
}

#[test]
fn only_an_unknown_neighbor_is_waited_for() {
    let address = |last| IpAddr::from([192, 0, 2, last]);
    let mut links = HostLinks::default();
    links.networks.push("192.0.2.1/25".parse().unwrap());
    let known = ClientIdentity {
        mac: crate::MacAddress::parse("02:00:00:00:00:07"),
        is_pending: true,
        ..ClientIdentity::unnamed(address(2))
    };
    let without_mac = ClientIdentity::unnamed(address(3));
    let snapshot = ClientSnapshot {
        clients: [known, without_mac]
            .map(|it| (it.address, it))
            .into_iter()
            .collect(),
        containers: HostContainers(
            [[(address(4), ClientName::parse("app").unwrap())]
                .into_iter()
                .collect()]
            .into(),
        ),
        links: Arc::new(links),
        is_maintained: true,
        ..ClientSnapshot::default()
    };
    for last in [1, 2, 3, 4, 5, 200] {
        let origin = ClientOrigin {
            address: address(last),
            mac: None,
        };
        let client = snapshot.identify(origin);
        assert_eq!(snapshot.may_learn_mac(&client), last == 5, "{last}");
    }
}
