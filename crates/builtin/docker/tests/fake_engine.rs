//! Tests of the Docker source against a fake engine.

#![expect(clippy::unwrap_used, reason = "a test may fail in its helpers too")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Once};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_docker::{
    DockerConfig, DockerHandle, DockerMetrics, EngineEndpoint, NamePatternConfig,
};
use portolan_runtime::Tasks;
use portolan_table::{LoadState, RecordChangeBatch, RecordRow, RecordSource, TableLayerId};
use portolan_testkit::docker::{EngineControl, EngineRequest, FakeContainer, FakeDocker};
use portolan_text::{NamePattern, NamePatternPlaceholder, NamePatternSegment};
use prometheus::Registry;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

#[tokio::test]
async fn containers_that_run_already_are_served_once_synced() {
    let fixture = DockerFixture::start(
        |_| {},
        |control| {
            control.put(container("c1", "a.example, b.example"));
            control.put(FakeContainer::new("c2", "joyride.host.name", "c.example"));
            control.put(FakeContainer::new("c3", "other.label", "d.example"));
            let mut stopped = container("c4", "e.example");
            stopped.state = "exited".to_owned();
            control.put(stopped);
            let mut restarting = container("c5", "f.example");
            restarting.state = "restarting".to_owned();
            control.put(restarting);
        },
    )
    .await;
    fixture.synced().await;
    assert_eq!(
        fixture.names(),
        [
            "a.example. c1",
            "b.example. c1",
            "c.example. c2",
            "f.example. c5"
        ]
    );
    let row = fixture.rows("a.example.").remove(0);
    assert_eq!(
        (row.ttl, format!("{:?}", row.rdata)),
        (60, "A(192.0.2.1)".to_owned())
    );
}

#[tokio::test]
async fn a_name_lives_until_its_last_container_stops() {
    let fixture = DockerFixture::start(
        |config| config.settings.linger = Duration::from_millis(50),
        |_| {},
    )
    .await;
    fixture.synced().await;
    fixture.control.run(container("c1", "web.example"));
    fixture.control.run(container("c2", "web.example"));
    fixture.until(&["web.example. c1", "web.example. c2"]).await;
    fixture.control.stop("c1");
    fixture.until(&["web.example. c2"]).await;
    fixture.control.destroy("c2");
    fixture.until(&[]).await;
}

#[tokio::test]
async fn a_restart_withdraws_nothing() {
    let fixture = DockerFixture::start(
        |config| config.settings.linger = Duration::from_millis(500),
        |_| {},
    )
    .await;
    fixture.synced().await;
    fixture.control.run(container("c1", "web.example"));
    fixture.until(&["web.example. c1"]).await;
    let batches = fixture.batches();
    fixture.control.stop("c1");
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
    fixture.control.start("c1");
    fixture.control.restart("c1");
    tokio::time::sleep(Duration::from_millis(700)).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
    // Each stop begins a hold, and each start ends it. A withdrawal would be one more batch.
    fixture.control.run(container("c2", "last.example"));
    fixture
        .until(&["last.example. c2", "web.example. c1"])
        .await;
    assert_eq!(fixture.batches(), batches + 5);
}

#[tokio::test]
async fn container_started_after_the_list_is_not_missed() {
    for delay in [0, 100] {
        let fixture = DockerFixture::start(
            |config| config.settings.linger = Duration::ZERO,
            |control| {
                control.put(container("gone", "gone.example"));
                control.delay_subscriptions(Duration::from_millis(delay));
                control.delay_lists(Duration::from_millis(200));
                control.after_list(|control| {
                    control.run(container("late", "late.example"));
                    control.stop("gone");
                });
            },
        )
        .await;
        fixture.until(&["late.example. late"]).await;
        fixture.synced().await;
        assert_eq!(fixture.names(), ["late.example. late"], "{delay}");
        fixture.docker.subscribed(1).await;
        assert_eq!(fixture.names(), ["late.example. late"], "{delay}");
    }
}

#[tokio::test]
async fn subscription_precedes_the_list_request() {
    let fixture = DockerFixture::start(|_| {}, |_| {}).await;
    fixture.synced().await;
    let targets: Vec<String> = fixture
        .docker
        .requests()
        .into_iter()
        .map(|request| request.target)
        .collect();
    let position = |part: &str| {
        targets
            .iter()
            .position(|target| target.contains(part))
            .unwrap()
    };
    assert!(
        position("/events") < position("/containers/json"),
        "{targets:?}"
    );
}

#[tokio::test]
async fn a_container_paused_over_a_lost_stream_stays() {
    let fixture = DockerFixture::start(
        |config| config.settings.linger = Duration::from_millis(50),
        |control| {
            control.put(container("c1", "web.example"));
        },
    )
    .await;
    fixture.synced().await;
    fixture.control.pause("c1");
    fixture.docker.subscribed(1).await;
    fixture.control.cut_events("");
    fixture.docker.subscribed(0).await;
    fixture.docker.subscribed(1).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
    fixture.control.unpause("c1");
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
    assert_eq!(fixture.metric("portolan_docker_reconnects_total"), 1.0);
}

#[tokio::test]
async fn a_stream_cut_in_the_middle_of_a_line_is_replaced() {
    let fixture = DockerFixture::start(|_| {}, |_| {}).await;
    fixture.synced().await;
    fixture.docker.subscribed(1).await;
    fixture
        .control
        .cut_events("{\"Type\":\"container\",\"Action\":\"sta");
    fixture.docker.subscribed(0).await;
    fixture.control.put(container("c1", "web.example"));
    fixture.until(&["web.example. c1"]).await;
}

#[tokio::test]
async fn failed_inspections_are_tried_again() {
    let fixture = DockerFixture::start(|config| config.settings.healthy_only = true, |_| {}).await;
    fixture.synced().await;
    fixture.control.fail_inspections(3);
    fixture.control.run(container("c1", "web.example"));
    fixture.until(&["web.example. c1"]).await;
    assert_eq!(fixture.metric("portolan_docker_sync_errors_total"), 3.0);
}

#[tokio::test]
async fn a_failed_first_list_is_reported_and_tried_again() {
    let mut fixture = DockerFixture::start(
        |_| {},
        |control| {
            control.put(container("c1", "web.example"));
            // Each attempt asks for three selections of states.
            control.fail_lists(6);
        },
    )
    .await;
    fixture.reached(LoadState::Unlisted).await;
    fixture.reached(LoadState::Complete).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
}

#[tokio::test]
async fn records_survive_an_outage_and_update_immediately_after_it() {
    let mut fixture = DockerFixture::start(
        |config| config.settings.linger = Duration::from_millis(100),
        |control| {
            control.put(container("c1", "one.example"));
            control.put(container("c2", "two.example"));
        },
    )
    .await;
    fixture.synced().await;
    fixture.docker.stop();
    tokio::time::sleep(Duration::from_millis(4_200)).await;
    assert_eq!(fixture.names(), ["one.example. c1", "two.example. c2"]);
    assert_eq!(fixture.metric("portolan_docker_connected"), 0.0);
    fixture.control.put(container("c3", "three.example"));
    fixture.control.forget("c1");
    let back = Instant::now();
    fixture.docker.resume().unwrap();
    fixture
        .until(&["three.example. c3", "two.example. c2"])
        .await;
    assert!(
        back.elapsed() < Duration::from_secs(1),
        "{:?}",
        back.elapsed()
    );
    assert_eq!(fixture.metric("portolan_docker_connected"), 1.0);
}

#[tokio::test]
async fn an_engine_that_stops_its_containers_and_goes_away_removes_nothing() {
    let linger = Duration::from_millis(500);
    // A real engine stops listening first, and ends the event stream when all containers have exited.
    for ends_events in [true, false] {
        let mut fixture = DockerFixture::start(
            |config| config.settings.linger = linger,
            |control| control.put(container("c1", "web.example")),
        )
        .await;
        fixture.synced().await;
        fixture.docker.subscribed(1).await;
        std::fs::remove_file(fixture.docker.path()).unwrap();
        fixture.control.stop("c1");
        tokio::time::sleep(linger / 5).await;
        if ends_events {
            fixture.docker.stop();
        }
        tokio::time::sleep(2 * linger).await;
        let mut connected = fixture.handle.connected.clone();
        connected
            .wait_for(|is_connected| !is_connected)
            .await
            .unwrap();
        assert_eq!(fixture.names(), ["web.example. c1"], "{ends_events}");
        let back = Instant::now();
        fixture.docker.resume().unwrap();
        fixture.until(&[]).await;
        assert!(back.elapsed() >= linger, "{:?}", back.elapsed());
    }
}

#[tokio::test]
async fn an_engine_that_left_its_socket_behind_is_found_again_at_once() {
    let mut fixture = DockerFixture::start(|_| {}, |_| {}).await;
    fixture.synced().await;
    fixture.docker.kill();
    tokio::time::sleep(Duration::from_millis(3_500)).await;
    fixture.control.put(container("c1", "web.example"));
    let back = Instant::now();
    fixture.docker.resume().unwrap();
    fixture.until(&["web.example. c1"]).await;
    assert!(
        back.elapsed() < Duration::from_secs(1),
        "{:?}",
        back.elapsed()
    );
}

#[tokio::test]
async fn an_engine_that_is_not_there_yet_is_awaited() {
    let mut fixture = DockerFixture::absent().await;
    fixture.reached(LoadState::Unlisted).await;
    fixture.control.put(container("c1", "web.example"));
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let start = Instant::now();
    fixture.docker.resume().unwrap();
    fixture.until(&["web.example. c1"]).await;
    assert!(
        start.elapsed() < Duration::from_secs(1),
        "{:?}",
        start.elapsed()
    );
    fixture.synced().await;
}

#[tokio::test]
async fn periodic_list_corrects_missed_events() {
    let fixture = DockerFixture::start(
        |config| {
            config.reconcile = Duration::from_millis(100);
            config.settings.linger = Duration::from_millis(50);
        },
        |control| control.put(container("c1", "one.example")),
    )
    .await;
    fixture.synced().await;
    fixture.control.forget("c1");
    fixture.control.put(container("c2", "two.example"));
    fixture.until(&["two.example. c2"]).await;
}

#[tokio::test]
async fn later_lists_ask_only_for_the_stopped_containers_that_have_names() {
    let exited = |id: &str, names| FakeContainer {
        state: "exited".to_owned(),
        ..container(id, names)
    };
    let fixture = DockerFixture::start(
        |config| {
            config.reconcile = Duration::from_millis(100);
            config.settings.linger = Duration::from_millis(50);
            config.settings.keeps_stopped = true;
        },
        |control| {
            // They take more than one request.
            for number in 0..300 {
                control.put(FakeContainer {
                    name: format!("named{number}"),
                    ..exited(&format!("n{number:03}"), "a.example")
                });
            }
            control.put(exited("job", ""));
        },
    )
    .await;
    fixture.synced().await;
    assert_eq!(fixture.names().len(), 300);
    fixture.control.forget("n299");
    fixture.wait(|table| table.len() == 299).await;
    assert_eq!(fixture.control.times_listed("job"), 1);
}

#[tokio::test]
async fn lists_that_keep_changing_without_events_are_a_problem() {
    let reconcile = Duration::from_millis(100);
    let fixture = DockerFixture::start(|config| config.reconcile = reconcile, |_| {}).await;
    let is_reported = || {
        portolan_problems::active()
            .into_iter()
            .any(|active| active.problem.kind.code == "docker_events_missing")
    };
    let names = ["a.example. c1", "b.example. c2", "c.example. c3"];
    fixture.synced().await;
    fixture.control.put(container("c1", "a.example"));
    fixture.until(&names[..1]).await;
    assert!(!is_reported());
    fixture.control.put(container("c2", "b.example"));
    fixture.until(&names[..2]).await;
    assert!(is_reported());
    fixture.control.run(container("c3", "c.example"));
    while is_reported() {
        tokio::time::sleep(reconcile).await;
    }
}

#[tokio::test]
async fn events_are_applied_while_a_list_is_slow() {
    let fixture = DockerFixture::start(
        |_| {},
        |control| {
            control.delay_lists(Duration::from_secs(3));
        },
    )
    .await;
    fixture.docker.subscribed(1).await;
    fixture.control.run(container("c1", "web.example"));
    let start = Instant::now();
    fixture.until(&["web.example. c1"]).await;
    assert!(
        start.elapsed() < Duration::from_secs(1),
        "{:?}",
        start.elapsed()
    );
    assert_eq!(*fixture.handle.ready.borrow(), LoadState::Starting);
}

#[tokio::test]
async fn healthy_only_waits_for_the_health_check() {
    let fixture = DockerFixture::start(
        |config| {
            config.settings.healthy_only = true;
            config.settings.linger = Duration::from_millis(50);
        },
        |_| {},
    )
    .await;
    fixture.synced().await;
    fixture
        .control
        .run(container("c1", "checked.example").with_health_check());
    fixture.control.run(container("c2", "unchecked.example"));
    fixture.until(&["unchecked.example. c2"]).await;
    fixture.control.set_health("c1", "healthy");
    fixture
        .until(&["checked.example. c1", "unchecked.example. c2"])
        .await;
    fixture.control.set_health("c1", "unhealthy");
    fixture.until(&["unchecked.example. c2"]).await;
}

#[tokio::test]
async fn with_healthy_only_the_first_sync_waits_for_inspections() {
    let fixture = DockerFixture::start(
        |config| config.settings.healthy_only = true,
        |control| {
            for n in 0..20 {
                control.put(container(&format!("c{n}"), &format!("n{n}.example")));
            }
        },
    )
    .await;
    fixture.synced().await;
    assert_eq!(fixture.names().len(), 20);
}

#[tokio::test]
async fn a_renamed_container_is_known_by_its_new_name() {
    let fixture = DockerFixture::with_one_container().await;
    fixture.docker.subscribed(1).await;
    fixture.control.rename("c1", "other");
    fixture
        .wait(|table| {
            table
                .keys()
                .map(|(_, it)| container_name(it))
                .collect::<Vec<_>>()
                == ["other"]
        })
        .await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
}

#[tokio::test]
async fn labels_are_normalized_and_give_target_ttl_and_reverse_records() {
    let fixture = DockerFixture::start(
        |config| config.settings.reverse = true,
        |control| {
            control.put(
                container("c1", "Dot.Example. *.apps.example\nmy_app.example")
                    .with("portolan.target", "192.0.2.7 2001:db8::7")
                    .with("portolan.ttl", "5"),
            );
            control.put(container("c2", "alias.example").with("portolan.target", "proxy.example"));
        },
    )
    .await;
    fixture.synced().await;
    let lines = |owner| -> Vec<String> {
        fixture
            .rows(owner)
            .into_iter()
            .map(|row| format!("{} {:?}", row.ttl, row.rdata))
            .collect()
    };
    for owner in ["dot.example.", "*.apps.example.", "my_app.example."] {
        assert_eq!(
            lines(owner),
            ["5 A(192.0.2.7)", "5 Aaaa(2001:db8::7)"],
            "{owner}"
        );
    }
    assert_eq!(lines("7.2.0.192.in-addr.arpa."), ["5 Ptr(dot.example.)"]);
    assert_eq!(lines("alias.example."), ["60 Cname(proxy.example.)"]);
}

#[tokio::test]
async fn hostile_labels_are_bounded_counted_and_reported_once() {
    let logs = CapturedLogs::capture();
    let many: Vec<String> = (0..10_000).map(|n| format!("n{n}.example")).collect();
    let long = format!("{0}.{0}.{0}.{1}", "a".repeat(63), "b".repeat(62));
    let fixture = DockerFixture::start(
        |config| {
            config.settings.max_names = 100;
            config.reconcile = Duration::from_millis(100);
        },
        |control| {
            control.put(container("c1", &many.join(",")));
            control.put(container(
                "c2",
                &format!("good.example,{long},a..b,\u{1b}[2J,nul\0,*"),
            ));
            control.put(container("c3", &"x".repeat(10_000)));
        },
    )
    .await;
    fixture.synced().await;
    fixture.docker.subscribed(1).await;
    fixture.control.restart("c2");
    tokio::time::sleep(Duration::from_millis(400)).await;
    let names = fixture.names();
    assert_eq!(names.len(), 101);
    assert!(names.contains(&"good.example. c2".to_owned()));
    assert!(fixture.metric("portolan_docker_invalid_names_total") > 5.0);
    assert_eq!(fixture.metric("portolan_docker_names"), 101.0);
    let warnings = logs.lines("WARN");
    assert_eq!(warnings.len(), 3, "{warnings:#?}");
    assert!(
        warnings
            .iter()
            .all(|line| line.len() < 1_000 && !line.contains('\u{1b}'))
    );
}

#[tokio::test]
async fn an_outage_is_logged_once_and_its_end_once() {
    let logs = CapturedLogs::capture();
    let mut fixture = DockerFixture::start(|_| {}, |_| {}).await;
    fixture.synced().await;
    fixture.docker.stop();
    tokio::time::sleep(Duration::from_millis(3_500)).await;
    fixture.docker.resume().unwrap();
    fixture.connected().await;
    fixture.control.run(container("c1", "web.example"));
    fixture.until(&["web.example. c1"]).await;
    // Log lines are written after the batch is sent.
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert_eq!(logs.lines("WARN").len(), 1, "{:#?}", logs.lines("WARN"));
    let info = logs.lines("INFO");
    let count = |part: &str| info.iter().filter(|line| line.contains(part)).count();
    assert_eq!(count("connected to Docker daemon"), 2, "{info:#?}");
    assert_eq!(
        count("synced 0 containers with DNS records"),
        2,
        "{info:#?}"
    );
    assert_eq!(
        count("container name-c1 started with hostnames: [web.example]"),
        1,
        "{info:#?}"
    );
    assert!(
        info.iter().all(|line| line.contains("docker-cluster")),
        "{info:#?}"
    );
}

#[tokio::test]
async fn only_harmless_requests_are_made() {
    let fixture = DockerFixture::start(
        |config| config.settings.healthy_only = true,
        |control| {
            control.put(container("c1", "web.example"));
            control.omit_labels();
        },
    )
    .await;
    fixture.synced().await;
    fixture.docker.subscribed(1).await;
    fixture.control.run(container("c2", "two.example"));
    fixture.until(&["two.example. c2", "web.example. c1"]).await;
    fixture.control.destroy("c2");
    let requests = fixture.docker.requests();
    assert!(requests.len() >= 5, "{requests:?}");
    for request in requests {
        let path = request.target.split('?').next().unwrap();
        let path = path.trim_prefix("/v1.53");
        let is_known = matches!(path, "/_ping" | "/version" | "/events")
            || path == "/containers/json"
            || (path.starts_with("/containers/c") && path.ends_with("/json"))
            || (path.starts_with("/images/") && path.ends_with("/json"));
        assert!(request.method == "GET" && is_known, "{request:?}");
    }
}

#[tokio::test]
async fn refused_inspections_do_not_affect_names_that_need_none() {
    let logs = CapturedLogs::capture();
    let fixture = DockerFixture::start(
        |config| {
            config.settings.nginx_proxy = true;
            config.derived = Some(derived(NamePatternPlaceholder::Service));
        },
        |control| {
            control.restrict_paths(|path| !path.contains("/containers/c"));
            control.put(service("c1").with_variable("VIRTUAL_HOST=no.lan"));
        },
    )
    .await;
    fixture.synced().await;
    fixture
        .control
        .run(service("c2").with_variable("VIRTUAL_HOST=no.lan"));
    fixture
        .until(&["service-c1.lan. c1", "service-c2.lan. c2"])
        .await;
    // Leave time for both inspections to be retried.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let warnings = logs.lines("WARN");
    let [warning] = &warnings[..] else {
        panic!("{warnings:?}");
    };
    assert!(
        warning.contains("let the proxy pass /containers/ID/json"),
        "{warning}"
    );
}

#[tokio::test]
async fn only_one_refused_inspection_is_retried_at_a_time() {
    let fixture = DockerFixture::start(
        |config| config.settings.healthy_only = true,
        |control| {
            control.restrict_paths(|path| !path.contains("/containers/c"));
            for n in 0..30 {
                control.put(container(&format!("c{n}"), &format!("n{n}.example")));
            }
        },
    )
    .await;
    fixture.synced().await;
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    let inspections = fixture
        .request_paths()
        .into_iter()
        .filter(|path| path.contains("/containers/c"))
        .count();
    assert!((31..40).contains(&inspections), "{inspections}");
    fixture.control.restrict_paths(|_| true);
    fixture.wait(|table| table.len() == 30).await;
}

#[tokio::test]
async fn kept_names_of_stopped_containers_are_served_at_startup() {
    let prepare = |control: &EngineControl| {
        let mut stopped = container("c1", "a.example");
        stopped.state = "exited".to_owned();
        control.put(stopped);
    };
    let adjust = |config: &mut DockerConfig| {
        config.settings.keeps_stopped = true;
        config.settings.linger = Duration::from_millis(50);
    };
    let fixture = DockerFixture::start(adjust, prepare).await;
    fixture.synced().await;
    assert_eq!(fixture.names(), ["a.example. c1"]);
    fixture.control.destroy("c1");
    fixture.until(&[]).await;
}

#[tokio::test]
async fn works_through_proxies_that_allow_only_some_paths() {
    type PathFilter = fn(&str) -> bool;
    fn has_version(path: &str) -> bool {
        path.starts_with("/v1.")
    }
    let proxies: [(&str, PathFilter); 4] = [
        ("with a version", |path| {
            has_version(path) || path == "/_ping"
        }),
        ("without a version", |path| !has_version(path)),
        ("with a version, no ping", has_version),
        ("containers and events", |path| {
            path.contains("/containers/") || path.contains("/events")
        }),
    ];
    for (name, lets_pass) in proxies {
        let fixture = DockerFixture::start(
            |config| config.settings.healthy_only = true,
            |control| {
                control.put(container("c1", "one.example"));
                control.restrict_paths(lets_pass);
            },
        )
        .await;
        fixture.synced().await;
        fixture.docker.subscribed(1).await;
        assert_eq!(fixture.names(), ["one.example. c1"], "{name}");
        fixture.control.run(container("c2", "two.example"));
        fixture.until(&["one.example. c1", "two.example. c2"]).await;
    }
}

#[tokio::test]
async fn a_container_that_keeps_failing_keeps_its_name() {
    let fixture = DockerFixture::start(
        |config| config.settings.linger = Duration::from_millis(50),
        |_| {},
    )
    .await;
    fixture.synced().await;
    fixture.docker.subscribed(1).await;
    fixture.control.run(container("c1", "web.example"));
    fixture.control.fail("c1");
    tokio::time::sleep(Duration::from_millis(200)).await;
    assert_eq!(fixture.names(), ["web.example. c1"]);
    fixture.control.destroy("c1");
    fixture.until(&[]).await;
}

#[tokio::test]
async fn a_start_event_becomes_a_batch_without_delay() {
    let fixture = DockerFixture::start(|_| {}, |_| {}).await;
    fixture.synced().await;
    fixture.docker.subscribed(1).await;
    let mut delays = Vec::new();
    for n in 0..21 {
        let start = Instant::now();
        fixture
            .control
            .run(container(&format!("c{n}"), &format!("n{n}.example")));
        fixture.wait(|table| table.len() == n + 1).await;
        delays.push(start.elapsed());
    }
    delays.sort();
    println!(
        "start event to batch: median {:?}, longest {:?}",
        delays[10], delays[20]
    );
    // A timer would delay every start, whereas a busy machine delays only some inspections.
    assert!(delays[0] < Duration::from_millis(20), "{delays:?}");
}

#[tokio::test]
async fn shutdown_ends_all_tasks_and_gauges() {
    let fixture = DockerFixture::with_one_container().await;
    assert_eq!(fixture.metric("portolan_docker_containers"), 1.0);
    fixture.tasks.cancel();
    timeout(Duration::from_secs(2), fixture.tasks.wait())
        .await
        .unwrap();
    assert_eq!(fixture.metric("portolan_docker_containers"), 0.0);
    assert_eq!(fixture.names(), ["web.example. c1"]);
}

#[tokio::test]
async fn names_follow_the_container_whose_network_is_shared() {
    for at_once in [true, false] {
        let fixture = DockerFixture::start(
            |config| {
                config.settings.own_networks = at_once.then(Vec::new);
                config.reconcile = Duration::from_millis(200);
                if at_once {
                    config.reconcile = Duration::from_mins(1);
                }
            },
            |control| {
                let vpn = FakeContainer::new("c1", "other.label", "vpn");
                control.put(vpn.in_network("lan", "192.0.2.7"));
                let app = container("c2", "app.example").with("portolan.target", "container");
                control.put(app.in_network_of("c1"));
            },
        )
        .await;
        let points_to = async |expected: &str| {
            let is_right = |table: &RowsBySource| {
                let data: Vec<String> = table
                    .values()
                    .flatten()
                    .map(|row| format!("{:?}", row.rdata))
                    .collect();
                data == [format!("A({expected})")]
            };
            fixture.wait(is_right).await;
        };
        points_to("192.0.2.7").await;
        fixture.docker.subscribed(1).await;
        fixture.control.move_to("c1", "iot", "192.0.2.8");
        points_to("192.0.2.8").await;
    }
}

/// Rows by layer and source, as the table would have them.
type RowsBySource = BTreeMap<(TableLayerId, RecordSource), Vec<RecordRow>>;

/// A Docker source connected to a fake engine and a simulated table.
struct DockerFixture {
    docker: FakeDocker,
    control: EngineControl,
    handle: DockerHandle,
    table: watch::Receiver<(usize, RowsBySource)>,
    registry: Registry,
    tasks: Tasks,
    _directory: tempfile::TempDir,
}

impl DockerFixture {
    /// Starts an engine, prepared by `prepare`, and a source.
    async fn start(
        adjust: impl FnOnce(&mut DockerConfig),
        prepare: impl FnOnce(&EngineControl),
    ) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let docker = FakeDocker::start(directory.path().join("docker.sock")).unwrap();
        prepare(&docker.control());
        Self::spawn(directory, docker, adjust).await
    }

    /// Starts a source whose engine runs `c1` as `web.example`, and waits for the first sync.
    async fn with_one_container() -> Self {
        let fixture = Self::start(
            |_| {},
            |control| control.put(container("c1", "web.example")),
        )
        .await;
        fixture.synced().await;
        fixture
    }

    /// Starts a source whose engine is not running.
    async fn absent() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut docker = FakeDocker::start(directory.path().join("docker.sock")).unwrap();
        docker.stop();
        Self::spawn(directory, docker, |_| {}).await
    }

    async fn spawn(
        directory: tempfile::TempDir,
        docker: FakeDocker,
        adjust: impl FnOnce(&mut DockerConfig),
    ) -> Self {
        enable_logs();
        let endpoint = EngineEndpoint::Unix(docker.path().to_owned());
        let addresses = vec!["192.0.2.1".parse().unwrap()];
        let mut config = DockerConfig::new(TableLayerId(1), Arc::from("m"), endpoint, addresses);
        adjust(&mut config);
        let registry = Registry::new();
        let families = DockerMetrics::register(&registry).unwrap();
        let tasks = Tasks::default();
        let (changes, batches) = mpsc::channel(16);
        let handle = DockerHandle::spawn(config, None, changes, families, &tasks);
        let (sender, table) = watch::channel((0, RowsBySource::new()));
        tasks.spawn_to_end(collect(batches, sender));
        tokio::task::yield_now().await;
        let control = docker.control();
        Self {
            docker,
            control,
            handle,
            table,
            registry,
            tasks,
            _directory: directory,
        }
    }

    /// Returns the paths of all requests to the engine, without the API version.
    fn request_paths(&self) -> Vec<String> {
        let path = |request: EngineRequest| {
            let (path, _) = request
                .target
                .split_once('?')
                .unwrap_or((&request.target, ""));
            path.replace("/v1.53", "")
        };
        self.docker.requests().into_iter().map(path).collect()
    }

    async fn synced(&self) {
        let mut ready = self.handle.ready.clone();
        let synced = ready.wait_for(|state| *state == LoadState::Complete);
        timeout(Duration::from_secs(5), synced)
            .await
            .unwrap()
            .unwrap();
        let has_listed_stopped = async {
            while !self.handle.snapshot().await.unwrap().has_all_ports {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_mins(1), has_listed_stopped)
            .await
            .unwrap();
    }

    /// Waits until the engine is connected and synced.
    async fn connected(&self) {
        let connected = async {
            while self.metric("portolan_docker_connected") < 1.0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_secs(5), connected).await.unwrap();
    }

    async fn reached(&mut self, wanted: LoadState) {
        let reached = self.handle.ready.wait_for(|state| *state == wanted);
        timeout(Duration::from_secs(5), reached)
            .await
            .unwrap()
            .unwrap();
    }

    async fn wait(&self, mut is_right: impl FnMut(&RowsBySource) -> bool) {
        let mut table = self.table.clone();
        let right = table.wait_for(|(_, table)| is_right(table));
        if timeout(Duration::from_secs(5), right).await.is_err() {
            panic!("table: {:?}", self.names());
        }
    }

    /// Waits until the names are the ones expected.
    async fn until(&self, expected: &[&str]) {
        self.wait(|table| names(table) == expected).await;
    }

    /// Returns each served name with the ID of its container.
    fn names(&self) -> Vec<String> {
        names(&self.table.borrow().1)
    }

    fn rows(&self, owner: &str) -> Vec<RecordRow> {
        let table = self.table.borrow();
        table
            .1
            .values()
            .flatten()
            .filter(|row| row.owner.to_string() == owner)
            .cloned()
            .collect()
    }

    fn batches(&self) -> usize {
        self.table.borrow().0
    }

    /// Returns the value of a metric's first series.
    fn metric(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families
            .iter()
            .find(|family| family.name() == name)
            .unwrap();
        let metric = &family.get_metric()[0];
        metric.get_gauge().get_value() + metric.get_counter().get_value()
    }
}

impl Drop for DockerFixture {
    fn drop(&mut self) {
        self.tasks.cancel();
    }
}

/// Applies batches as the table does.
async fn collect(
    mut batches: mpsc::Receiver<RecordChangeBatch>,
    table: watch::Sender<(usize, RowsBySource)>,
) {
    while let Some(batch) = batches.recv().await {
        table.send_modify(|(count, table)| {
            *count += 1;
            for change in batch.changes {
                let at = (change.layer, change.source);
                if change.rows.is_empty() {
                    table.remove(&at);
                } else {
                    table.insert(at, change.rows);
                }
            }
        });
        if let Some(published) = batch.published {
            published();
        }
    }
}

fn names(table: &RowsBySource) -> Vec<String> {
    let mut lines = BTreeSet::new();
    for ((_, source), rows) in table {
        let id = &source.workload().unwrap().id;
        lines.extend(rows.iter().map(|row| format!("{} {id}", row.owner)));
    }
    lines.into_iter().collect()
}

fn container_name(source: &RecordSource) -> String {
    match source.of_kind(&portolan_docker::CONTAINER) {
        Some(container) => container.name.to_string(),
        None => source.to_string(),
    }
}

/// Returns a Compose service container without any name label.
fn service(id: &str) -> FakeContainer {
    FakeContainer::new(id, "com.docker.compose.service", &format!("service-{id}"))
}

/// Returns the single pattern `{placeholder}.lan`.
fn derived(placeholder: NamePatternPlaceholder) -> NamePatternConfig {
    let parts = vec![
        NamePatternSegment::Value(placeholder),
        NamePatternSegment::Text(".lan".to_owned()),
    ];
    NamePatternConfig {
        layer: TableLayerId(2),
        patterns: vec![NamePattern(parts)],
        node: "host-a".into(),
    }
}

fn container(id: &str, names: &str) -> FakeContainer {
    FakeContainer::new(id, "coredns.host.name", names)
}

/// Installs a global subscriber, because a callsite that is first reached without one is disabled
/// for all threads.
fn enable_logs() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let subscriber = tracing_subscriber::fmt()
            .with_writer(std::io::sink)
            .finish();
        tracing::subscriber::set_global_default(subscriber).unwrap();
    });
}

/// The log output captured on this thread.
struct CapturedLogs {
    text: Arc<Mutex<Vec<u8>>>,
    _guard: tracing::subscriber::DefaultGuard,
}

#[derive(Clone)]
struct LogWriter(Arc<Mutex<Vec<u8>>>);

impl CapturedLogs {
    /// Captures log output until the result is dropped.
    fn capture() -> Self {
        enable_logs();
        let text = Arc::new(Mutex::new(Vec::new()));
        let writer = LogWriter(Arc::clone(&text));
        let subscriber = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(move || writer.clone())
            .finish();
        Self {
            text,
            _guard: tracing::subscriber::set_default(subscriber),
        }
    }

    fn lines(&self, level: &str) -> Vec<String> {
        let text = String::from_utf8(self.text.lock().clone()).unwrap();
        text.lines()
            .filter(|line| line.contains(level))
            .map(str::to_owned)
            .collect()
    }
}

impl std::io::Write for LogWriter {
    fn write(&mut self, octets: &[u8]) -> std::io::Result<usize> {
        let mut text = self.0.lock();
        text.extend_from_slice(octets);
        Ok(octets.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}
