//! Tests of the state that survives a reload: unchanged sources and the cache.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::process::Signal;
use portolan_testkit::upstream::FakeUpstream;
use portolan_testkit::wait::{eventually, pause};

use crate::server::{ServerPorts, TestServer};

#[tokio::test(flavor = "multi_thread")]
async fn containers_are_kept_without_querying_docker_again() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
    docker
        .control()
        .put(FakeContainer::new("c1", "joyride.host.name", "app.example"));
    let corefile = format!(
        ".:@dns {{
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    ready 127.0.0.1:@ready
    docker-cluster {{
        docker_socket unix://{}
        host_ip 192.0.2.5
        ttl 60
        fallthrough
    }}
}}
",
        docker.path().display()
    );
    let server = TestServer::start(&corefile)?;
    server.ports.await_address("app.example", [192, 0, 2, 5])?;
    // A source serves its names before it reports that it has loaded.
    ensure!(eventually(|| matches!(server.ready(), Ok((200, _)))));
    let subscriptions = || {
        let requests = docker.requests();
        requests
            .iter()
            .filter(|request| request.target.contains("/events"))
            .count()
    };
    ensure!(subscriptions() == 1, "{:?}", docker.requests());

    // First an unrelated directive changes, then nothing does.
    server.rewrite(&corefile.replace("bind", "log\n    bind"))?;
    for number in 1..=3 {
        server.process.signal(Signal::SIGHUP)?;
        server.await_count("Reloading complete", number)?;
        server.ports.await_address("app.example", [192, 0, 2, 5])?;
        ensure!(server.ready()?.0 == 200, "{:?}", server.ready());
    }
    pause(Duration::from_millis(200));
    ensure!(subscriptions() == 1, "{:?}", docker.requests());

    // A change to the source's settings starts a new source, without losing answers in the
    // meantime.
    docker.control().delay_lists(Duration::from_millis(500));
    server.rewrite(&corefile.replace("192.0.2.5", "192.0.2.6"))?;
    server.process.signal(Signal::SIGHUP)?;
    while server.count("Reloading complete") < 4 {
        let address = server.ports.address("app.example")?;
        ensure!(address.is_some(), "no address during a reload");
        ensure!(server.ready()?.0 == 200, "{:?}", server.ready());
    }
    server.ports.await_address("app.example", [192, 0, 2, 6])?;
    ensure!(subscriptions() == 2, "{:?}", docker.requests());
    docker.subscribed(1).await;
    Ok(())
}

#[test]
fn hosts_files_are_kept() -> anyhow::Result<()> {
    let corefile = ".:@dns {
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    hosts names {
        reload 0
        fallthrough
    }
}
";
    let server = TestServer::start_with(corefile, |launch, _| {
        launch
            .args(["-log-format", "text"])
            .file("names", "192.0.2.1 a.example\n")
    })?;
    server.ports.await_address("a.example", [192, 0, 2, 1])?;
    // With `reload 0` the file is read only once, so the names can only come from retained state.
    std::fs::remove_file(server.process.directory().join("names"))?;
    server.rewrite(&corefile.replace("bind", "log\n    bind"))?;
    server.process.signal(Signal::SIGHUP)?;
    server.await_count("Reloading complete", 1)?;
    server.ports.await_address("a.example", [192, 0, 2, 1])?;
    let entries = server.metric("coredns_hosts_entries")?;
    ensure!(entries == 2.0, "{entries}");
    Ok(())
}

#[test]
fn files_of_traefik_are_kept() -> anyhow::Result<()> {
    let corefile = ".:@dns {
    bind 127.0.0.1
    prometheus 127.0.0.1:@metrics
    traefik-externals {
        directory rules
        host_ip 192.0.2.5
        fallthrough
    }
}
";
    let rule = "http: { routers: { r: { rule: 'Host(`a.example`)' } } }\n";
    let server = TestServer::start_with(corefile, |launch, _| {
        launch
            .args(["-log-format", "text"])
            .file("rules/a.yml", rule)
    })?;
    server.ports.await_address("a.example", [192, 0, 2, 5])?;
    server.rewrite(&corefile.replace("bind", "log\n    bind"))?;
    server.process.signal(Signal::SIGHUP)?;
    server.await_count("Reloading complete", 1)?;
    server.ports.await_address("a.example", [192, 0, 2, 5])?;
    let reloads = server.metric("coredns_traefik_externals_reloads_total")?;
    ensure!(reloads == 1.0, "{reloads}");

    // A different address creates a new source, and the old one is withdrawn.
    server.rewrite(&corefile.replace("192.0.2.5", "192.0.2.6"))?;
    server.process.signal(Signal::SIGHUP)?;
    server.await_count("Reloading complete", 2)?;
    server.ports.await_address("a.example", [192, 0, 2, 6])?;
    let records = || server.metric("coredns_traefik_externals_records_total");
    let settled = eventually(|| (records().ok()? == 1.0).then_some(()));
    ensure!(settled.is_some(), "{:?}", records());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_is_kept_unless_what_it_depends_on_changed() -> anyhow::Result<()> {
    let upstream = FakeUpstream::answering().await?;
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1\n prometheus 127.0.0.1:@metrics\n forward . {}\n cache 30\n}}\n",
        upstream.addr()
    );
    let server = TestServer::start(&corefile)?;
    let query = || server.ports.client().query("a.example", RecordType::A);
    query()?;
    ensure!(
        upstream.count_without_probes() == 1,
        "{:?}",
        upstream.queries()
    );

    server.rewrite(&corefile.replace("bind", "log\n bind"))?;
    server.process.signal(Signal::SIGHUP)?;
    server.await_count("Reloading complete", 1)?;
    query()?;
    ensure!(
        upstream.count_without_probes() == 1,
        "{:?}",
        upstream.queries()
    );
    let hits = server.metric("coredns_cache_hits_total")?;
    ensure!(hits == 1.0, "{hits}");
    // A changed cache setting discards the cache.
    server.rewrite(&corefile.replace("cache 30", "cache 20"))?;
    server.process.signal(Signal::SIGHUP)?;
    server.await_count("Reloading complete", 2)?;
    let response = query()?;
    ensure!(response.answers[0].ttl <= 20, "{response:?}");
    ensure!(
        upstream.count_without_probes() == 2,
        "{:?}",
        upstream.queries()
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_is_dropped_is_withdrawn() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
    docker
        .control()
        .put(FakeContainer::new("c1", "joyride.host.name", "app.example"));
    let with = format!(
        ".:@dns {{\n bind 127.0.0.1\n prometheus 127.0.0.1:@metrics\n docker-cluster {{\n \
         docker_socket {}\n host_ip 192.0.2.5\n unknown_action nxdomain\n fallthrough\n }}\n \
         whoami\n}}\n",
        docker.path().display()
    );
    let without = ".:@dns {\n bind 127.0.0.1\n prometheus 127.0.0.1:@metrics\n whoami\n}\n";
    let server = TestServer::start(&with)?;
    server.ports.await_address("app.example", [192, 0, 2, 5])?;
    for number in 0..2 {
        server.rewrite(without)?;
        server.process.signal(Signal::SIGHUP)?;
        server.await_count("Reloading complete", 2 * number + 1)?;
        ensure!(
            server.ports.address("app.example")?.is_none(),
            "still there"
        );
        tokio::time::timeout(Duration::from_secs(5), docker.subscribed(0))
            .await
            .context("the engine is still followed")?;
        eventually(|| (server.metric("portolan_table_names").ok()? == 0.0).then_some(()))
            .with_context(|| format!("names are left:\n{:?}", server.metrics()))?;
        server.rewrite(&with)?;
        server.process.signal(Signal::SIGHUP)?;
        server.await_count("Reloading complete", 2 * number + 2)?;
        server.ports.await_address("app.example", [192, 0, 2, 5])?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn reloads_leave_no_sockets_threads_or_series_behind() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
    let upstream = FakeUpstream::answering().await?;
    let corefile = format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    log
    errors {{
        consolidate 1h x
    }}
    hosts names {{
        ttl TTL
        fallthrough
    }}
    docker-cluster {{
        docker_socket {}
        host_ip 192.0.2.5
        ttl TTL
        fallthrough
    }}
    forward . {} {{
        expire TTLs
    }}
    cache TTL
}}
",
        docker.path().display(),
        upstream.addr()
    );
    let server = TestServer::start_with(&corefile.replace("TTL", "60"), |launch, _| {
        launch
            .args(["-log-format", "text"])
            .file("names", "192.0.2.1 a.example\n")
    })?;
    let count = |what: &str| -> anyhow::Result<usize> {
        Ok(std::fs::read_dir(format!("/proc/{}/{what}", server.process.pid()))?.count())
    };
    let series = || anyhow::Ok(server.metrics()?.lines().count());
    // Take the baseline after the second reload, when both ports have been used. Counters that
    // first change later may still add a few series.
    let mut first = None;
    for number in 1..=16 {
        let other = ServerPorts {
            dns: if number % 2 == 0 {
                server.ports.dns
            } else {
                server.ports.ready
            },
            ..server.ports
        };
        server.rewrite(&other.fill(&corefile.replace("TTL", &(60 + number).to_string())))?;
        server.process.signal(Signal::SIGHUP)?;
        server.await_count("Reloading complete", number)?;
        other.client().query("up.example", RecordType::A)?;
        other.await_address("a.example", [192, 0, 2, 1])?;
        if number == 2 {
            pause(Duration::from_millis(600));
            first = Some((count("fd")?, count("task")?, series()?));
        }
    }
    let (files, threads, lines) = first.context("no second reload")?;
    let settled = eventually(|| {
        let now = (count("fd").ok()?, count("task").ok()?, series().ok()?);
        (now.0 <= files + 2 && now.1 <= threads + 1 && now.2 <= lines + 10).then_some(())
    });
    settled.with_context(|| {
        let now = (count("fd"), count("task"), series());
        format!("{files} files, {threads} threads, {lines} lines at first; now {now:?}")
    })
}
