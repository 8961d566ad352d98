use std::fs;

use portolan_runtime::clock::TimeOfDay;
use portolan_sites::{ProxyNetwork, ProxyProduct};
use portolan_table::HoldReason;

use super::format::{MAX_COPIED_DEFAULTS, MAX_ENTRIES, MAX_FORMER_NAMES};
use super::*;
use crate::config::DockerConfig;
use crate::engine::endpoint::EngineEndpoint;
use crate::facts::image::ImageDefaults;
use crate::verdict::sites::ProxyNetworks;

const BLOCK: &str = "dns://.:53";
const URL: &str = "unix:///run/docker.sock";
const HOST: [&str; 2] = ["192.0.2.1", "2001:db8::1"];

#[test]
fn version_1_is_read_whole_and_written_the_same() {
    assert_eq!(sample().names().len(), 3);
    let stored = engine("nas", 0).unwrap();
    let config = config(&HOST);
    let rows = stored.rows(&config);
    let reasons: Vec<_> = rows.values().flatten().map(|row| row.state.hold).collect();
    assert_eq!(reasons, [Some(HoldReason::SourceAway); 3]);
    assert_eq!(
        StoredEngine::new(rows, "nas", config.host_ips.borrow().clone(), after(0)),
        stored
    );
}

#[test]
fn records_that_are_old_or_from_another_host_are_not_served() {
    assert!(engine("nas", 7).is_some());
    assert!(engine("nas", 8).is_none());
    assert!(engine("pi", 0).is_none());
    let count = |config| {
        engine("nas", 0)
            .unwrap()
            .rows(&config)
            .values()
            .flatten()
            .count()
    };
    assert_eq!(count(config(&["192.0.2.2"])), 0);
    assert_eq!(count(config(&["192.0.2.1", "2001:db8:1::1"])), 2);
    let mut restricted = config(&HOST);
    restricted.settings.allowed_zones = vec!["example.net".parse().unwrap()];
    assert_eq!(count(restricted), 0);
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
        let names = (0..=MAX_ENTRIES).map(|number| format!("n{number}.{zone}").parse().unwrap());
        stored.update(BLOCK.to_owned(), names, Vec::new(), after(0));
    }
    assert_eq!(stored.names().len(), MAX_ENTRIES + MAX_FORMER_NAMES);

    let config = config(&HOST);
    let mut sources = engine("nas", 0).unwrap().rows(&config);
    for rows in sources.values_mut() {
        rows.resize(MAX_ENTRIES, rows[0].clone());
    }
    let stored = StoredEngine::new(sources, "nas", config.host_ips.borrow().clone(), after(0));
    assert_eq!(stored.rows(&config).values().flatten().count(), MAX_ENTRIES);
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
    let engine = engine("nas", 0).unwrap().with_recreated(recreated.into());
    let mut stored = StoredNames::default();
    let engines = vec![(URL.to_owned(), engine)];
    stored.update(BLOCK.to_owned(), std::iter::empty(), engines, after(0));
    let ids: Vec<_> = stored.recreated(URL).map(|(id, _)| id).collect();
    assert_eq!(ids, ["b"]);
}

#[test]
fn the_networks_of_proxies_are_recalled_only_on_the_same_host() {
    let networks = ProxyNetworks::from([(ProxyProduct::Traefik, ProxyNetwork::Bridge(Vec::new()))]);
    let engine = engine("nas", 0).unwrap().with_proxies(networks.clone());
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

fn engine(node: &str, days: u64) -> Option<StoredEngine> {
    sample().take_engine(BLOCK, URL, node, after(days))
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
