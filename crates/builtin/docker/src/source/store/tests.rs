use std::fs;
use std::net::IpAddr;

use portolan_proto::Rdata;
use portolan_runtime::clock::TimeOfDay;
use portolan_sites::{ProxyNetwork, ProxyProduct};
use portolan_source::Item;
use portolan_table::{HoldReason, RecordRow, RowStanding};
use serde_json::json;

use super::format::{MAX_COPIED_DEFAULTS, MAX_FORMER_NAMES, MAX_NAMES};
use super::records::MAX_RECORDS;
use super::*;
use crate::config::DockerConfig;
use crate::engine::endpoint::EngineEndpoint;
use crate::facts::image::ImageDefaults;
use crate::verdict::sites::ProxyNetworks;

const BLOCK: &str = "dns://.:53";
const URL: &str = "unix:///run/docker.sock";
const HOST: [&str; 2] = ["192.0.2.1", "2001:db8::1"];
const LAYERS: [TableLayerId; 2] = [TableLayerId(0), TableLayerId(1)];

#[test]
fn the_records_of_release_0_3_0_are_read_whole() {
    assert_eq!(sample().names().len(), 3);
    let items = former_records(&sample(), "nas", 0).unwrap().items;
    let [wiki, proxy] = &items[..] else {
        panic!("{items:?}");
    };
    assert_eq!(wiki.source.title(), "container wiki (c1)");
    assert_eq!(proxy.source.title(), "service proxy (s1)");
    assert_eq!([wiki.layer, proxy.layer], LAYERS);
    let values: Vec<_> = wiki.rows.iter().map(|row| row.rdata.clone()).collect();
    assert_eq!(
        values,
        HOST.map(|text| Rdata::from(text.parse::<IpAddr>().unwrap()))
    );
    assert_eq!(
        proxy.rows[0].rdata,
        Rdata::Cname(wiki.rows[0].owner.clone())
    );
    assert_eq!(proxy.rows[0].state.standing, RowStanding::Standby);
}

#[test]
fn the_records_of_release_0_3_0_are_not_served_if_they_are_old_or_from_another_host() {
    assert!(former_records(&sample(), "nas", 7).is_some());
    assert!(former_records(&sample(), "nas", 8).is_none());
    assert!(former_records(&sample(), "pi", 0).is_none());
}

#[test]
fn the_records_of_release_0_3_0_stay_until_their_engine_responds() {
    let mut stored = sample();
    stored.update(BLOCK.to_owned(), std::iter::empty(), Vec::new(), after(1));
    let rewritten = serde_json::from_value(json!(stored)).unwrap();
    assert_eq!(former_records(&rewritten, "nas", 1).unwrap().items.len(), 2);

    let engines = vec![(URL.to_owned(), StoredEngine::new("nas", after(1)))];
    stored.update(BLOCK.to_owned(), std::iter::empty(), engines, after(1));
    assert!(former_records(&stored, "nas", 1).is_none());
}

#[test]
fn an_engine_has_the_fields_that_release_0_3_0_requires() {
    assert_eq!(
        json!(StoredEngine::new("nas", after(0))),
        json!({"day": 20_000, "node": "nas", "host_ips": ["0.0.0.0"], "sources": []})
    );
}

#[test]
fn stored_records_are_held_with_the_configured_ttl() {
    let mut config = config(&HOST);
    config.settings.ttl = 3;
    let rows: Vec<_> = served_rows(&config)
        .iter()
        .map(|row| (row.ttl, row.state.hold))
        .collect();
    assert_eq!(rows, [(3, Some(HoldReason::SourceAway)); 3]);
}

#[test]
fn records_that_the_addresses_of_the_host_or_the_configuration_contradict_are_not_served() {
    assert_eq!(served_rows(&config(&["192.0.2.2"])).len(), 0);
    let renumbered = config(&["192.0.2.1", "2001:db8:1::1"]);
    assert_eq!(served_rows(&renumbered).len(), 2);
    let stored = former_records(&sample(), "nas", 0).unwrap();
    assert!(records::is_whole(&stored, &config(&HOST)));
    assert!(!records::is_whole(&stored, &renumbered));

    let mut restricted = config(&HOST);
    restricted.settings.allowed_zones = vec!["example.net".parse().unwrap()];
    assert_eq!(served_rows(&restricted).len(), 0);
}

#[test]
fn reverse_records_are_not_stored() {
    let mut items = former_records(&sample(), "nas", 0).unwrap().items;
    let reverse = Name::reverse(HOST[0].parse().unwrap());
    let name = items[0].rows[0].owner.clone();
    items[0]
        .rows
        .push(RecordRow::new(reverse, Rdata::Ptr(name), 60));
    assert_eq!(count_stored(items), 3);
}

#[test]
fn the_same_names_are_new_once_a_day_and_former_ones_expire() {
    let mut stored = sample();
    for (days, is_new, count) in [
        (0, false, 3),
        (1, true, 3),
        (1, false, 3),
        (21, true, 2),
        (31, true, 1),
    ] {
        let names = "wiki.example.org".parse().into_iter();
        assert_eq!(
            stored.update(BLOCK.to_owned(), names, Vec::new(), after(days)),
            is_new
        );
        assert_eq!(stored.names().len(), count);
    }
}

#[test]
fn the_numbers_of_names_and_records_are_limited() {
    let mut stored = StoredNames::default();
    for zone in ["old", "new"] {
        let names = (0..=MAX_NAMES).map(|number| format!("n{number}.{zone}").parse().unwrap());
        stored.update(BLOCK.to_owned(), names, Vec::new(), after(0));
    }
    assert_eq!(stored.names().len(), MAX_NAMES + MAX_FORMER_NAMES);

    let mut items = former_records(&sample(), "nas", 0).unwrap().items;
    for item in &mut items {
        item.rows.resize(MAX_RECORDS, item.rows[0].clone());
    }
    assert_eq!(count_stored(items), MAX_RECORDS);
}

#[test]
fn the_recreated_containers_of_version_1_are_read() {
    assert_eq!(sample().recreated(URL).count(), 0);
    let stored = read(include_bytes!("../../../tests/containers-v1-recreated"));
    let (id, copied) = stored.recreated(URL).next().unwrap();
    assert_eq!(id, "c1");
    assert!(copied.has_label("portolan.target", "203.0.113.66"));
    assert!(copied.has_variable("VIRTUAL_HOST", "bank.example"));
    assert_eq!(stored.recreated("tcp://other:2375").count(), 0);
}

#[test]
fn a_recreated_container_with_too_many_labels_does_not_displace_the_others() {
    let with_labels = |count: usize| {
        let labels = (0..count).map(|key| (key.to_string(), String::new()));
        ImageDefaults::new(&labels.collect(), &[])
    };
    let recreated = [
        ("a".into(), with_labels(MAX_COPIED_DEFAULTS)),
        ("b".into(), with_labels(1)),
    ];
    let engine = StoredEngine::new("nas", after(0)).with_recreated(recreated.into());
    let mut stored = StoredNames::default();
    let engines = vec![(URL.to_owned(), engine)];
    stored.update(BLOCK.to_owned(), std::iter::empty(), engines, after(0));
    let ids: Vec<_> = stored.recreated(URL).map(|(id, _)| id).collect();
    assert_eq!(ids, ["b"]);
}

#[test]
fn the_networks_of_proxies_are_recalled_only_on_the_same_host() {
    let networks = ProxyNetworks::from([(ProxyProduct::Traefik, ProxyNetwork::Bridge(Vec::new()))]);
    let engine = StoredEngine::new("nas", after(0)).with_proxies(networks.clone());
    let mut stored = StoredNames::default();
    let engines = vec![(URL.to_owned(), engine)];
    stored.update(BLOCK.to_owned(), std::iter::empty(), engines, after(0));
    let stored: StoredNames =
        serde_json::from_str(&serde_json::to_string(&stored).unwrap()).unwrap();
    assert_eq!(stored.proxies(URL, "nas"), Some(&networks));
    assert_eq!(stored.proxies(URL, "other"), None);
}

fn sample() -> StoredNames {
    read(include_bytes!("../../../tests/containers-v1"))
}

fn read(content: &[u8]) -> StoredNames {
    let directory = tempfile::tempdir().unwrap();
    let file = RecoveryFile::new(
        &StateDirectory::new(Some(directory.path().into())),
        "containers",
    );
    assert!(file.is_writable());
    fs::write(file.path().unwrap(), content).unwrap();
    file.read().unwrap()
}

fn former_records(stored: &StoredNames, node: &str, days: u64) -> Option<StoredCopy> {
    stored.former_records(BLOCK, &URL.into(), node, LAYERS, after(days))
}

/// Returns the rows of the sample that are served with this configuration.
fn served_rows(config: &DockerConfig) -> Vec<RecordRow> {
    records::to_serve(&former_records(&sample(), "nas", 0).unwrap(), config)
        .into_iter()
        .flat_map(|item| item.rows)
        .collect()
}

fn count_stored(items: Vec<Item>) -> usize {
    records::to_store(items.into_iter())
        .map(|item| item.rows.len())
        .sum()
}

/// Returns a time this many days after the sample was written.
fn after(days: u64) -> TimeOfDay {
    Duration::from_hours(24 * (20_000 + days)).into()
}

fn config(host_ips: &[&str]) -> DockerConfig {
    let endpoint = EngineEndpoint::Unix("/run/docker.sock".into());
    let host_ips = host_ips.iter().map(|text| text.parse().unwrap()).collect();
    DockerConfig::new(TableLayerId(0), URL.into(), endpoint, host_ips)
}
