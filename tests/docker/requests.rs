//! What an engine is asked: no more than it takes, whatever names containers.

use std::collections::BTreeSet;
use std::env;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::pause;
use tempfile::TempDir;

use super::fake::FakeEngine;
use super::fake::container;
use super::server::ServerUnderTest;
use crate::support::portolan;

/// Names the server of the first release.
pub(super) const OLD_SERVER: &str = "PORTOLAN_OLD_MEMBER";

/// Names from labels, and perhaps more.
const COREFILE: &str = "\
.:DNS_PORT {
    docker-cluster {
        docker_socket SOCKET
        host_ip 192.168.16.61
        label NAMES_LABEL
        fallthrough
        MORE
    }
}
";

/// What is asked of an engine where containers start, are restarted, renamed, frozen and
/// removed: its containers, and then one of them after a death, for it may be about to be
/// started again, and one that has no label, for some engines leave them out.
const EXPECTED_PATHS: [&str; 7] = [
    "/_ping",
    "/containers/json",
    "/containers/last/json",
    "/containers/named/json",
    "/containers/unnamed/json",
    "/events",
    "/version",
];

#[test]
fn names_that_need_no_inspection_cost_no_request() -> anyhow::Result<()> {
    let plain = record_requests(portolan(), "")?;
    let paths: Vec<&str> = plain.iter().filter_map(|it| it.split(' ').next()).collect();
    ensure!(paths == EXPECTED_PATHS, "{plain:#?}");
    // Containers without a label have names then: they are not asked for.
    let named = record_requests(portolan(), "names {service}.{project}.lan {container}.lan")?;
    let is_unnamed = |question: &&String| question.contains("unnamed");
    let expected: Vec<&String> = plain.iter().filter(|it| !is_unnamed(it)).collect();
    ensure!(named.iter().collect::<Vec<_>>() == expected, "{named:#?}");
    for lines in ["names_of traefik caddy", "only a=b", "target host"] {
        let found = record_requests(portolan(), lines)?;
        ensure!(found == plain, "{lines}: {found:#?}");
    }
    Ok(())
}

#[test]
fn first_release_sends_the_same_requests_except_for_restarts() -> anyhow::Result<()> {
    let Some(old) = env::var_os(OLD_SERVER) else {
        // Nor does CI have one.
        eprintln!("skipped: needs {OLD_SERVER}: just old-member");
        return Ok(());
    };
    let old = record_requests(ProcessBuilder::new(old), "")?;
    let mut new = record_requests(portolan(), "")?;
    // It does not know that a container is about to be started again.
    new.retain(|question| !question.contains("/named/") && !question.contains("/last/"));
    let new = new.iter();
    let new: BTreeSet<String> = new
        .map(|it| it.replace("%2C%22restarting%22", ""))
        .collect();
    // The order of words in a filter means nothing.
    let sorted = |questions: &BTreeSet<String>| -> BTreeSet<Vec<String>> {
        let words = |question: &String| {
            let words = question.split(['%', ' ']).map(str::to_owned);
            let mut words: Vec<String> = words.collect();
            words.sort();
            words
        };
        questions.iter().map(words).collect()
    };
    ensure!(sorted(&old) == sorted(&new), "{old:#?}\n{new:#?}");
    Ok(())
}

/// What a server asks an engine whose containers come and go, with more lines in its
/// directive.
fn record_requests(server: ProcessBuilder, more: &str) -> anyhow::Result<BTreeSet<String>> {
    let directory = TempDir::new()?;
    let engine = FakeEngine::start(&directory)?;
    let control = engine.control();
    control.put(container("first", "first.example.org"));
    let corefile = COREFILE.replace("SOCKET", &engine.host());
    let server = ServerUnderTest::launch(server, &corefile.replace("MORE", more))?;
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
    pause(Duration::from_millis(500));
    // How often depends on what comes first.
    Ok(engine.request_log().into_iter().collect())
}
