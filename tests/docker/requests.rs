//! Tests that the server sends no unnecessary requests to the engine, however containers are named.

use std::collections::BTreeSet;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::fake::{FakeEngine, container};
use super::server::launch_server;
use crate::releases::{Release, with_each_release};
use crate::support::portolan;

/// A Corefile with names from labels. `MORE` is a placeholder for additional properties.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
        MORE
    }
}
";

/// The paths that the server requests while containers start, restart, are renamed, paused and
/// removed. It inspects a container after it dies, since it may be restarting, and when an event
/// has no labels, since some engines omit them.
const EXPECTED_PATHS: [&str; 7] = [
    "/_ping",
    "/containers/json",
    "/containers/last/json",
    "/containers/named/json",
    "/containers/unnamed/json",
    "/events",
    "/version",
];

/// The containers that are inspected, in the order of their events.
const INSPECTED: [&str; 3] = ["unnamed", "named", "last"];

#[test]
fn names_that_need_no_inspection_cost_no_request() -> anyhow::Result<()> {
    let plain = record_requests(portolan(), "", &INSPECTED)?;
    let paths: Vec<&str> = plain.iter().filter_map(|it| it.split(' ').next()).collect();
    ensure!(paths == EXPECTED_PATHS, "{plain:#?}");
    // With patterns, containers without labels have names and need no inspection.
    let patterns = "names {service}.{project}.lan {container}.lan";
    let named = record_requests(portolan(), patterns, &INSPECTED[1..])?;
    // Their addresses depend on the kinds of networks.
    let with_networks =
        |request: &String| request.replace("%22container%22", "%22container%22%2C%22network%22");
    let mut expected: BTreeSet<String> = plain.iter().map(with_networks).collect();
    expected.insert("/networks".to_owned());
    expected.retain(|request| !request.contains("unnamed"));
    ensure!(sorted(&named) == sorted(&expected), "{named:#?}");
    for lines in ["names_of traefik caddy", "only a=b", "target host"] {
        let found = record_requests(portolan(), lines, &INSPECTED)?;
        ensure!(sorted(&found) == sorted(&plain), "{lines}: {found:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "needs the released versions: just old-member"]
fn releases_send_the_same_requests_except_for_restarts_and_replacements() -> anyhow::Result<()> {
    with_each_release(compare_requests)
}

fn compare_requests(release: &Release) -> anyhow::Result<()> {
    let inspected = if release.is_first {
        &INSPECTED[..1]
    } else {
        &INSPECTED[..]
    };
    // Only later releases look for replacements among the created containers.
    let without_created = |request: &String| {
        request
            .replace("%22create%22%2C", "")
            .replace("%2C%22created%22", "")
    };
    let requests = |command, inspected| {
        let requests = record_requests(command, "", inspected)?;
        anyhow::Ok(BTreeSet::from_iter(requests.iter().map(without_created)))
    };
    let old = requests(ProcessBuilder::new(&release.binary), inspected)?;
    let mut new = requests(portolan(), &INSPECTED)?;
    if release.is_first {
        // The first release does not check whether a container is restarting.
        new.retain(|question| !question.contains("/named/") && !question.contains("/last/"));
        new = new
            .iter()
            .map(|it| it.replace("%2C%22restarting%22", ""))
            .collect();
    }
    ensure!(sorted(&old) == sorted(&new), "{old:#?}\n{new:#?}");
    Ok(())
}

/// Returns the sorted words of each request, because the order within a filter is irrelevant.
fn sorted(requests: &BTreeSet<String>) -> BTreeSet<Vec<&str>> {
    let words = requests.iter().map(|request| {
        let mut words: Vec<&str> = request.split(['%', ' ']).collect();
        words.sort_unstable();
        words
    });
    words.collect()
}

/// Runs a server with the properties `more` while containers change, and returns the distinct
/// requests that it sent to the engine. Fails unless it inspects the containers `inspected`.
fn record_requests(
    server: ProcessBuilder,
    more: &str,
    inspected: &[&str],
) -> anyhow::Result<BTreeSet<String>> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    let control = engine.control();
    control.put(container("first", "first.example.org"));
    let corefile = COREFILE.replace("SOCKET", &engine.host());
    let server = launch_server(server, &corefile.replace("MORE", more))?;
    server.await_host("first.example.org")?;
    control.run(FakeContainer::new("unnamed", "some.label", "x"));
    control.run(container("named", "named.example.org"));
    server.await_host("named.example.org")?;
    control.restart("named");
    control.rename("named", "other");
    control.pause("named");
    control.unpause("named");
    control.destroy("named");
    control.run(container("last", "last.example.org"));
    server.await_host("last.example.org")?;
    control.stop("last");
    // Once a later container is served, all earlier events have been handled.
    control.run(container("marker", "marker.example.org"));
    server.await_host("marker.example.org")?;
    for id in inspected {
        let path = format!("/containers/{id}/json");
        ensure!(
            eventually(|| engine.request_log().contains(&path)),
            "no request for {path}"
        );
    }
    // The number of repetitions depends on timing, so return a set.
    Ok(engine.request_log().into_iter().collect())
}
