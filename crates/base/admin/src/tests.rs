//! Black-box tests of the admin endpoints over HTTP.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use axum::body::Body;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use portolan_telemetry::log::DroppedLineCounter;
use portolan_telemetry::metrics::BuildInfo;

use crate::connection::{HEADER_TIMEOUT, MAX_CONNECTIONS};
use crate::peer::AdminConnectionInfo;
use crate::*;

#[test]
fn health_is_ok_without_a_line_end() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);

    let response = send(&admin, "GET", "/health", "");

    assert_eq!(response.status, 200);
    assert_eq!(
        response.header("content-type"),
        Some("text/plain; charset=utf-8")
    );
    assert_eq!(response.body, b"OK");
}

#[test]
fn members_are_served_as_json_on_the_health_endpoint() {
    let admin = admin(&[
        ("127.0.0.1:0", EndpointKind::Health),
        ("127.0.0.1:0", EndpointKind::Console),
    ]);

    let response = send(&admin, "GET", "/members", "");

    assert_eq!(response.status, 200);
    assert_eq!(response.header("content-type"), Some("application/json"));
    assert_eq!(response.body, b"[]");
}

#[test]
fn names_are_flushed_by_post_with_a_query() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let credentials = &admin.services.access_policy.credentials;
    credentials.set_token(Some(Arc::from(*b"secret")));
    let token = "Authorization: Bearer secret\r\n";

    let done = send(&admin, "POST", "/cache/flush?name=a", token);
    let wrong = send(&admin, "POST", "/cache/flush?x", token);
    let empty = send(&admin, "POST", "/cache/flush", token);
    let page = send(
        &admin,
        "POST",
        "/cache/flush?name=a",
        "Origin: http://example.org\r\n",
    );

    assert_eq!((done.status, done.text()), (200, "{}"));
    assert_eq!(done.header("content-type"), Some("application/json"));
    assert_eq!((wrong.status, wrong.text()), (400, "what is \"x\"?\n"));
    assert_eq!((empty.status, empty.text()), (400, "what is \"\"?\n"));
    assert_eq!(page.status, 403);
    for method in ["GET", "HEAD", "DELETE"] {
        let refused = send(&admin, method, "/cache/flush?name=a", "");
        assert_eq!(refused.status, 405, "{method}");
    }
}

#[test]
fn the_api_requires_an_allowed_host_name() {
    let admin = admin(&[
        ("127.0.0.1:0", EndpointKind::Health),
        ("127.0.0.1:0", EndpointKind::Console),
    ]);
    let path = "/api/v1/asked?x";

    let allowed = send(&admin, "GET", path, "");
    let called =
        |host| request_with_fields(address(&admin), "GET", path, &format!("Host: {host}\r\n"));
    let stray = called("evil.example");
    let known = called("dns.example");

    assert_eq!((allowed.status, allowed.text()), (200, "x Some(127.0.0.1)"));
    assert_eq!(allowed.header("x-content-type-options"), Some("nosniff"));
    assert_eq!(stray.status, 421);
    let kind = stray.header("content-type");
    assert_eq!(kind, Some("application/problem+json"));
    assert_eq!(known.status, 200);
}

#[test]
fn local_programs_can_use_the_unix_socket() {
    let admin = admin(&[]);
    // No real listener has port 0, so the name is free.
    let names = [1, 2].map(|_| admin.open_abstract_socket(0).expect("a socket"));
    let other = format!("{}.2", names[0]);
    assert!(names[1] == other || names[0].contains('.'), "{names:?}");
    for name in names {
        use std::os::linux::net::SocketAddrExt as _;
        use std::os::unix::net::{SocketAddr, UnixStream};
        let address = SocketAddr::from_abstract_name(name).expect("a name");
        let mut stream = UnixStream::connect_addr(&address).expect("a server");
        stream
            .write_all(b"GET /api/v1/asked HTTP/1.0\r\nHost: evil.example\r\n\r\n")
            .expect("a request");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        assert!(answer.ends_with("\r\n\r\n None"), "{answer}");
    }
}

#[tokio::test]
async fn each_client_gets_only_the_routes_of_its_level() {
    const FLUSH: &str = "/cache/flush?name=a";
    let services = services();
    let credentials = &services.access_policy.credentials;
    let serves = BTreeSet::from([
        EndpointKind::Health,
        EndpointKind::Console,
        EndpointKind::Metrics,
    ]);
    let router = routes::router(&serves, &services, &tokio::runtime::Handle::current());
    let statuses = async |client: AdminConnectionInfo, token: &str| {
        let mut statuses = Vec::new();
        for path in ["/health", "/metrics", "/members", FLUSH] {
            let request = hyper::Request::builder()
                .method(if path == FLUSH { "POST" } else { "GET" })
                .uri(path)
                .header("authorization", token)
                .extension(client)
                .body(Body::empty())
                .expect("a request");
            let service = TowerToHyperService::new(router.clone());
            let response = service.call(request).await.expect("an answer");
            statuses.push(response.status().as_u16());
        }
        statuses
    };
    let [loopback, stranger] = ["127.0.0.1", "192.0.2.1"].map(|address| AdminConnectionInfo {
        peer: address.parse().ok(),
        local: address.parse().ok(),
        user: None,
    });
    let abstract_socket = AdminConnectionInfo::default();
    let owner = AdminConnectionInfo {
        user: Some(0),
        ..abstract_socket
    };
    credentials.set_token(Some(Arc::from(*b"secret")));

    assert_eq!(statuses(loopback, "").await, [200, 200, 200, 401]);
    assert_eq!(statuses(abstract_socket, "").await, [200, 200, 200, 403]);
    assert_eq!(statuses(stranger, "").await, [200, 403, 403, 403]);
    assert_eq!(statuses(stranger, "Bearer secret").await, [200; 4]);
    let foreign_token = statuses(loopback, "Bearer other").await;
    assert_eq!(foreign_token, [200, 200, 401, 401]);

    credentials.set_password_in_doubt(true);
    assert_eq!(statuses(loopback, "").await, [200, 200, 401, 401]);
    credentials.set_password_in_doubt(false);

    credentials.set_password(Some("hash"), std::iter::empty());
    assert_eq!(statuses(loopback, "").await, [200, 200, 401, 401]);
    assert_eq!(statuses(abstract_socket, "").await, [200, 200, 403, 403]);
    assert_eq!(statuses(loopback, "Bearer secret").await, [200; 4]);
    assert_eq!(statuses(owner, "").await, [200; 4]);
}

#[test]
fn a_slow_handler_does_not_block_other_requests() {
    let (begun, has_begun) = mpsc::channel();
    let (finish, finished) = watch::channel(false);
    let mut services = services();
    services.routes.push(AdminRoute {
        serves: EndpointKind::Health,
        path: "/slow",
        method: RouteMethod::Get,
        access: RouteAccessLevel::Anyone,
        named_tokens: NamedTokenAccess::Full,
        method_hint: None,
        turn: None,
        handler: RouteHandler::new(move |query| {
            let begun = begun.clone();
            let mut finished = finished.clone();
            async move {
                begun.send(()).expect("the test waits");
                finished.wait_for(|it| *it).await.expect("the test ends it");
                AdminResponse::Json(query)
            }
        }),
    });
    let endpoints = [endpoint("127.0.0.1:0", EndpointKind::Health)];
    let admin = AdminServer::bind(services, &endpoints).expect("addresses are free");
    let target = address(&admin);

    let slow = thread::spawn(move || get(target, "/slow?1"));
    has_begun.recv().expect("the request arrives");
    let health = get(target, "/health");
    finish.send_replace(true);
    let slow = slow.join().expect("an answer");

    assert_eq!((health.status, health.text()), (200, "OK"));
    assert_eq!((slow.status, slow.text()), (200, "1"));
}

#[test]
fn health_is_answered_while_a_handler_of_the_console_keeps_its_thread() {
    let (begun, has_begun) = mpsc::channel();
    let (finish, finished) = mpsc::channel::<()>();
    let state = (begun, Arc::new(parking_lot::Mutex::new(finished)));
    let mut services = services();
    services.routes.push(handler::get(
        "/busy",
        &state,
        async |(begun, finished), _| {
            begun.send(()).expect("the test waits");
            finished.lock().recv().expect("the test ends it");
            AdminResponse::Text(String::new())
        },
    ));
    let endpoints =
        [EndpointKind::Health, EndpointKind::Console].map(|kind| endpoint("127.0.0.1:0", kind));
    let admin = AdminServer::bind(services, &endpoints).expect("addresses are free");
    let target = address(&admin);

    let busy = thread::spawn(move || get(target, "/busy"));
    has_begun.recv().expect("the request arrives");
    let health = get(target, "/health");
    finish.send(()).expect("the handler waits");

    assert_eq!(health.status, 200);
    assert_eq!(busy.join().expect("an answer").status, 200);
}

#[test]
fn a_request_in_progress_outlasts_silent_connections() {
    let (begun, has_begun) = mpsc::channel();
    let (finish, finished) = watch::channel(false);
    let mut services = services();
    services.routes.push(handler::get(
        "/slow",
        &(begun, finished),
        async |(begun, mut finished), _| {
            begun.send(()).expect("the test waits");
            finished
                .wait_for(|is_finished| *is_finished)
                .await
                .expect("the test ends it");
            AdminResponse::Text(String::new())
        },
    ));
    let endpoints =
        [EndpointKind::Health, EndpointKind::Console].map(|kind| endpoint("127.0.0.1:0", kind));
    let admin = AdminServer::bind(services, &endpoints).expect("addresses are free");
    let target = address(&admin);
    let slow = thread::spawn(move || get(target, "/slow"));
    has_begun.recv().expect("the request arrives");

    let _silent: Vec<_> = (0..2 * MAX_CONNECTIONS)
        .map(|_| TcpStream::connect(target).expect("the listener accepts"))
        .collect();
    // Connections are accepted in order, so all of them have been by the time of this response.
    assert_eq!(get(target, "/health").status, 200);
    finish.send_replace(true);

    assert_eq!(slow.join().expect("an answer").status, 200);
}

#[test]
fn the_version_is_json_and_other_methods_get_an_explanation() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Version)]);

    let version = send(&admin, "GET", "/version", "");
    let refused = send(&admin, "POST", "/version", "");
    let elsewhere = send(&admin, "GET", "/", "");

    assert_eq!((version.status, version.text()), (200, "{}\n"));
    assert_eq!(version.header("content-type"), Some("application/json"));
    assert_eq!(
        (refused.status, refused.text()),
        (405, "Method not allowed\n")
    );
    assert_eq!(elsewhere.status, 404);
}

#[test]
fn an_unavailable_version_endpoint_does_not_block_the_others() {
    let taken = net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let taken = taken.local_addr().expect("bound").to_string();
    for addr in [taken.as_str(), ":http"] {
        let admin = admin(&[
            (addr, EndpointKind::Version),
            ("127.0.0.1:0", EndpointKind::Health),
        ]);

        assert_eq!(local_addrs(&admin).len(), 1, "{addr}");
        assert_eq!(send(&admin, "GET", "/health", "").status, 200, "{addr}");
    }
}

#[test]
fn required_endpoints_get_a_port_before_the_version_endpoint() {
    let free = net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = free.local_addr().expect("bound").port();
    drop(free);

    let admin = admin(&[
        (&format!(":{port}"), EndpointKind::Version),
        (&format!("127.0.0.1:{port}"), EndpointKind::Health),
    ]);

    assert_eq!(local_addrs(&admin).len(), 1);
    assert_eq!(send(&admin, "GET", "/health", "").status, 200);
}

#[test]
fn ready_follows_the_latches() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Ready)]);
    let readiness = admin.services.readiness.clone();
    let docker = readiness.latch("docker-cluster");
    let traefik = readiness.latch("traefik-externals");

    let both = send(&admin, "GET", "/ready", "");
    docker.release();
    let one = send(&admin, "GET", "/ready", "");
    traefik.release();
    let none = send(&admin, "GET", "/ready", "");
    readiness.shut_down();
    let end = send(&admin, "GET", "/ready", "");

    assert_eq!(
        (both.status, both.text()),
        (503, "docker-cluster,traefik-externals")
    );
    assert_eq!((one.status, one.text()), (503, "traefik-externals"));
    assert_eq!((none.status, none.text()), (200, "OK"));
    assert_eq!((end.status, end.text()), (503, "Shutting down"));
}

#[test]
fn metrics_use_the_prometheus_text_format() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Metrics)]);

    let response = send(&admin, "GET", "/metrics", "");

    assert_eq!(response.status, 200);
    let content_type = response.header("content-type");
    assert_eq!(
        content_type,
        Some("text/plain; version=0.0.4; charset=utf-8")
    );
    assert_eq!(response.header("content-encoding"), None);
    for name in [
        "coredns_build_info{",
        "coredns_health_request_duration_seconds_bucket{le=\"0.00025\"} ",
        "coredns_health_request_duration_seconds_bucket{le=\"2.5\"} ",
        "coredns_health_request_duration_seconds_bucket{le=\"+Inf\"} ",
        "coredns_health_request_failures_total 0",
    ] {
        assert!(
            response.text().contains(&format!("\n{name}")),
            "{name} in {}",
            response.text()
        );
    }
}

#[test]
fn metrics_are_compressed_on_request() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Metrics)]);

    let plain = send(&admin, "GET", "/metrics", "");
    let zipped = send(&admin, "GET", "/metrics", "Accept-Encoding: gzip\r\n");

    assert_eq!(zipped.header("content-encoding"), Some("gzip"));
    let body = zipped.dechunked();
    // RFC 1952 §2.3.1: the magic number of gzip.
    assert!(body.starts_with(&[0x1f, 0x8b]), "{body:?}");
    assert!(body.len() < plain.body.len() / 2);
}

#[test]
fn head_is_get_without_a_body() {
    let endpoints = [
        EndpointKind::Health,
        EndpointKind::Ready,
        EndpointKind::Metrics,
    ];
    let admin = admin(&endpoints.map(|serves| ("127.0.0.1:0", serves)));

    for path in ["/health", "/ready", "/metrics"] {
        let response = send(&admin, "HEAD", path, "");
        assert_eq!((response.status, response.body.len()), (200, 0), "{path}");
    }
}

#[test]
fn other_paths_and_methods_are_refused() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);

    for (method, path, status) in [
        ("GET", "/", 404),
        ("GET", "/health/", 404),
        ("GET", "/healthz", 404),
        ("GET", "/ready", 404),
        ("GET", "/metrics", 404),
        ("GET", "/health?verbose=1", 200),
        ("POST", "/health", 405),
        ("PUT", "/health", 405),
        ("DELETE", "/health", 405),
        ("POST", "/other", 404),
    ] {
        assert_eq!(
            send(&admin, method, path, "").status,
            status,
            "{method} {path}"
        );
    }
}

#[test]
fn equal_addresses_share_a_listener() {
    let admin = admin(&[
        ("127.0.0.1:0", EndpointKind::Health),
        ("127.0.0.1:0", EndpointKind::Metrics),
    ]);

    assert_eq!(local_addrs(&admin).len(), 1);
    assert_eq!(send(&admin, "GET", "/health", "").status, 200);
    assert_eq!(send(&admin, "GET", "/metrics", "").status, 200);
    assert_eq!(send(&admin, "GET", "/ready", "").status, 404);
}

#[test]
fn no_host_means_every_address() {
    let admin = admin(&[(":0", EndpointKind::Health)]);
    let port = address(&admin).port();

    assert_eq!(get(([127, 0, 0, 1], port).into(), "/health").status, 200);
    if address(&admin).is_ipv6() {
        let ipv6 = SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], port));
        // A host may have the family without having the loopback address.
        match TcpStream::connect(ipv6) {
            Ok(_) => assert_eq!(get(ipv6, "/health").status, 200),
            Err(error) => assert_eq!(error.kind(), ErrorKind::AddrNotAvailable),
        }
    }
}

#[test]
fn a_reload_keeps_adds_and_closes() {
    let mut admin = admin(&[
        ("127.0.0.1:0", EndpointKind::Health),
        ("127.0.0.2:0", EndpointKind::Ready),
    ]);
    let [kept, closed] = [0, 1].map(|index| local_addrs(&admin)[index]);
    let mut idle = TcpStream::connect(kept).expect("the listener accepts");

    let next = [
        endpoint("127.0.0.1:0", EndpointKind::Metrics),
        endpoint("127.0.0.3:0", EndpointKind::Ready),
    ];
    let prepared = admin.prepare(&next).expect("addresses are free");
    assert_eq!(
        get(kept, "/health").status,
        200,
        "nothing changes before the commit"
    );
    assert_eq!(
        get(closed, "/ready").status,
        200,
        "nothing changes before the commit"
    );
    admin.commit(prepared);

    assert_eq!(local_addrs(&admin)[0], kept, "the listener stays open");
    let added = local_addrs(&admin)[1];
    assert_eq!(get(added, "/ready").status, 200);
    assert_eq!(get(kept, "/health").status, 404);
    write!(
        idle,
        "GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
    )
    .expect("sent");
    assert_eq!(
        read(idle).status,
        200,
        "an old connection sees the new routes"
    );
    assert!(
        TcpStream::connect(closed).is_err(),
        "the removed address is closed"
    );
}

#[test]
fn a_failed_prepare_changes_nothing() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    // A link-local address without an interface can never be bound.
    let invalid = "[fe80::1]:8080";

    let wanted = [
        endpoint("127.0.0.9:0", EndpointKind::Ready),
        endpoint(invalid, EndpointKind::Metrics),
    ];
    let error = admin.prepare(&wanted).expect_err("an invalid address");

    assert_eq!(error.to_string(), format!("cannot listen on {invalid}"));
    assert!(matches!(error, AdminBindError::Listen { source, .. }
        if source.kind() == ErrorKind::InvalidInput));
    assert_eq!(local_addrs(&admin).len(), 1);
    assert_eq!(send(&admin, "GET", "/health", "").status, 200);
}

#[test]
fn a_port_in_use_is_bound_once_it_is_free() {
    let mut admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let holder = net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = holder.local_addr().expect("an address");
    let wanted = [
        endpoint("127.0.0.1:0", EndpointKind::Health),
        endpoint(&taken.to_string(), EndpointKind::Ready),
    ];

    let mut prepared = admin.prepare(&wanted).expect("that is no mistake");
    let errors = prepared.waiting_errors();
    admin.commit(prepared);
    admin.retry();

    assert_eq!(errors.len(), 1);
    assert_eq!(errors[0].addr(), Some(&*taken.to_string()));
    assert!(admin.is_waiting());
    let metrics = admin.services.metrics.encode().expect("a text");
    assert!(
        metrics.contains("\nportolan_admin_endpoints_waiting 1\n"),
        "{metrics}"
    );

    drop(holder);
    admin.retry();

    assert!(!admin.is_waiting());
    assert_eq!(get(taken, "/ready").status, 200);
}

#[test]
fn conflicting_addresses_on_one_port_are_an_error() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let free = net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = free.local_addr().expect("an address").port();
    drop(free);

    let wanted = [
        endpoint(&format!(":{port}"), EndpointKind::Ready),
        endpoint(&format!("127.0.0.1:{port}"), EndpointKind::Metrics),
    ];

    assert!(admin.prepare(&wanted).is_err());
}

#[test]
fn an_address_can_widen_and_narrow_on_its_port() {
    let mut admin = admin(&[("127.0.0.1:0", EndpointKind::Metrics)]);
    let port = address(&admin).port();
    let narrow = format!("127.0.0.1:{port}");
    let start = admin.prepare(&[endpoint(&narrow, EndpointKind::Metrics)]);
    admin.commit(start.expect("the ephemeral listener gives way"));

    for typed in [
        format!(":{port}"),
        narrow.clone(),
        format!("0.0.0.0:{port}"),
        narrow,
    ] {
        let dropped = admin
            .prepare(&[endpoint(&typed, EndpointKind::Metrics)])
            .expect(&typed);
        drop(dropped);
        assert_eq!(
            send(&admin, "GET", "/metrics", "").status,
            200,
            "before {typed}"
        );
        let prepared = admin
            .prepare(&[endpoint(&typed, EndpointKind::Metrics)])
            .expect(&typed);
        admin.commit(prepared);
        assert_eq!(local_addrs(&admin).len(), 1, "{typed}");
        assert_eq!(
            send(&admin, "GET", "/metrics", "").status,
            200,
            "after {typed}"
        );
    }

    let stranger = ListenAddress::resolve(&format!("127.0.0.1:{port}")).expect("an address");
    let error = stranger.open(false).expect_err("the port is not free");
    assert_eq!(error.kind(), ErrorKind::AddrInUse);
}

#[test]
fn idle_and_slow_clients_are_cut_off() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let mut slow = TcpStream::connect(address(&admin)).expect("the listener accepts");
    slow.write_all(b"GET /health HT").expect("sent");
    let mut idle = TcpStream::connect(address(&admin)).expect("the listener accepts");
    idle.write_all(b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n")
        .expect("sent");
    let start = now();

    for stream in [&mut slow, &mut idle] {
        stream
            .set_read_timeout(Some(HEADER_TIMEOUT * 3))
            .expect("a timeout");
        let mut rest = Vec::new();
        let ended = stream.read_to_end(&mut rest);
        assert!(ended.is_ok(), "the server closes the connection: {ended:?}");
    }
    assert!(
        start.elapsed() < HEADER_TIMEOUT * 2,
        "{:?}",
        start.elapsed()
    );
}

#[test]
fn many_idle_clients_do_not_lock_others_out() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let idle: Vec<TcpStream> = (0..3 * MAX_CONNECTIONS)
        .map(|_| TcpStream::connect(address(&admin)).expect("the listener accepts"))
        .collect();

    let start = now();
    let response = send(&admin, "GET", "/health", "");

    assert_eq!(response.status, 200);
    assert!(
        start.elapsed() < Duration::from_secs(2),
        "{:?}",
        start.elapsed()
    );
    drop(idle);
}

#[test]
fn oversized_headers_are_refused() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let mut stream = TcpStream::connect(address(&admin)).expect("the listener accepts");
    stream
        .set_read_timeout(Some(HEADER_TIMEOUT * 3))
        .expect("a timeout");

    stream
        .write_all(b"GET /health HTTP/1.1\r\nX: ")
        .expect("sent");
    // The server may close the connection before everything is sent.
    let _ = stream.write_all(&[b'x'; 64 << 10]);
    let mut answer = [0; 12];

    match stream.read(&mut answer) {
        Ok(0) => {}
        Ok(_) => assert_eq!(&answer, b"HTTP/1.1 431"),
        Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
    }
}

#[test]
fn a_request_body_is_not_read() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);

    let response = send(
        &admin,
        "GET",
        "/health",
        "Content-Length: 1000000000000\r\n",
    );

    assert_eq!(response.status, 200);
}

#[test]
fn the_server_polls_its_own_health() {
    let admin = admin(&[(":0", EndpointKind::Health), (":0", EndpointKind::Metrics)]);
    let count = "\ncoredns_health_request_duration_seconds_count ";

    until("a poll is counted", || {
        let metrics = send(&admin, "GET", "/metrics", "");
        let text = metrics.text().to_owned();
        text.contains(count) && !text.contains(&format!("{count}0\n"))
    });

    let text = admin.services.metrics.encode().expect("valid families");
    assert!(
        text.contains("\ncoredns_health_request_failures_total 0\n"),
        "{text}"
    );
}

#[test]
fn dropping_the_endpoints_closes_them() {
    let admin = admin(&[("127.0.0.1:0", EndpointKind::Health)]);
    let address = address(&admin);
    let _idle = TcpStream::connect(address).expect("the listener accepts");
    let start = now();

    drop(admin);

    assert!(TcpStream::connect(address).is_err());
    assert!(start.elapsed() < CLOSE_GRACE * 3, "{:?}", start.elapsed());
}

#[test]
fn an_invalid_address_is_an_error() {
    let error = AdminServer::bind(services(), &[endpoint("8080", EndpointKind::Health)]);

    let error = error.expect_err("there is no port");
    assert_eq!(error.to_string(), "address 8080: missing port in address");
}

/// A raw HTTP response as received by a test client.
struct RawHttpResponse {
    status: u16,
    /// The status line and headers, in lower case.
    head: String,
    /// The body as sent.
    body: Vec<u8>,
}

impl RawHttpResponse {
    fn header(&self, name: &str) -> Option<&str> {
        self.head
            .lines()
            .filter_map(|line| line.split_once(": "))
            .find(|(field, _)| *field == name)
            .map(|(_, value)| value)
    }

    fn text(&self) -> &str {
        str::from_utf8(&self.body).expect("text")
    }

    /// The body without the framing of RFC 9112 §7.1.
    fn dechunked(&self) -> Vec<u8> {
        if self.header("transfer-encoding") != Some("chunked") {
            return self.body.clone();
        }
        let mut body = Vec::new();
        let mut rest = self.body.as_slice();
        while let Some(end) = rest.windows(2).position(|window| window == b"\r\n") {
            let size = str::from_utf8(&rest[..end]).expect("a chunk size");
            let size = usize::from_str_radix(size, 16).expect("a chunk size");
            if size == 0 {
                break;
            }
            body.extend_from_slice(&rest[end + 2..end + 2 + size]);
            rest = &rest[end + 2 + size + 2..];
        }
        body
    }
}

/// Starts an admin server for the given endpoints.
fn admin(endpoints: &[(&str, EndpointKind)]) -> AdminServer {
    let endpoints: Vec<AdminEndpoint> = endpoints
        .iter()
        .map(|&(addr, serves)| endpoint(addr, serves))
        .collect();
    AdminServer::bind(services(), &endpoints).expect("addresses are free")
}

fn services() -> AdminServices {
    let build = BuildInfo {
        version: "0.1.0".to_owned(),
        revision: "abc".to_owned(),
        compiler: "rustc".to_owned(),
    };
    let metrics =
        MetricsRegistry::new(&build, DroppedLineCounter::default()).expect("a new registry");
    AdminServices {
        metrics,
        readiness: Readiness::default(),
        access_policy: AdminAccessPolicy {
            has_console: Arc::new(|| true),
            is_restricted: Arc::new(|_| false),
            networks: Arc::new(|client| client.is_loopback()),
            names: Arc::new(|name| name == "dns.example"),
            credentials: AdminCredentials::default(),
            tls: Arc::new(|_| None),
        },
        routes: vec![
            AdminRoute {
                serves: EndpointKind::Health,
                path: "/api/v1/asked",
                method: RouteMethod::Get,
                access: RouteAccessLevel::Readers,
                named_tokens: NamedTokenAccess::Full,
                method_hint: None,
                turn: None,
                handler: RouteHandler::for_request(
                    async |AdminRequest { query, client, .. }| {
                        AdminResponse::Json(format!("{query} {client:?}"))
                    },
                ),
            },
            AdminRoute {
                serves: EndpointKind::Health,
                path: "/members",
                method: RouteMethod::Get,
                access: RouteAccessLevel::Readers,
                named_tokens: NamedTokenAccess::Full,
                method_hint: None,
                turn: None,
                handler: RouteHandler::new(async |_| AdminResponse::Json("[]".to_owned())),
            },
            AdminRoute {
                serves: EndpointKind::Health,
                path: "/cache/flush",
                method: RouteMethod::Post,
                access: RouteAccessLevel::Authorized,
                named_tokens: NamedTokenAccess::Full,
                method_hint: None,
                turn: None,
                handler: RouteHandler::new(async |query| match query.as_str() {
                    "name=a" => AdminResponse::Json("{}".to_owned()),
                    other => AdminResponse::BadRequest(format!("what is {other:?}?")),
                }),
            },
            AdminRoute {
                serves: EndpointKind::Version,
                path: "/version",
                method: RouteMethod::Get,
                access: RouteAccessLevel::Anyone,
                named_tokens: NamedTokenAccess::Full,
                method_hint: Some("Method not allowed\n"),
                turn: None,
                handler: RouteHandler::new(async |_| AdminResponse::Json("{}\n".to_owned())),
            },
        ],
    }
}

fn endpoint(addr: &str, serves: EndpointKind) -> AdminEndpoint {
    AdminEndpoint {
        addr: addr.to_owned(),
        serves,
    }
}

/// The first address served.
fn address(admin: &AdminServer) -> SocketAddr {
    local_addrs(admin)[0]
}

/// Sends a request to the first address, over IPv4.
fn send(admin: &AdminServer, method: &str, path: &str, fields: &str) -> RawHttpResponse {
    let mut target = address(admin);
    if target.ip().is_unspecified() {
        target.set_ip([127, 0, 0, 1].into());
    }
    request(target, method, path, fields)
}

fn get(target: SocketAddr, path: &str) -> RawHttpResponse {
    request(target, "GET", path, "")
}

/// Sends a request on a connection of its own.
fn request(target: SocketAddr, method: &str, path: &str, fields: &str) -> RawHttpResponse {
    request_with_fields(target, method, path, &format!("Host: x\r\n{fields}"))
}

/// Sends a request with exactly the given header fields, including `Host`.
fn request_with_fields(
    target: SocketAddr,
    method: &str,
    path: &str,
    fields: &str,
) -> RawHttpResponse {
    let mut stream = TcpStream::connect(target).expect("the listener accepts");
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\n{fields}Connection: close\r\n\r\n"
    )
    .expect("sent");
    read(stream)
}

/// Reads a response until the connection ends.
fn read(mut stream: TcpStream) -> RawHttpResponse {
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .expect("a timeout");
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).expect("a response");
    let end = bytes
        .windows(4)
        .position(|window| window == b"\r\n\r\n")
        .expect("a head");
    let head = String::from_utf8_lossy(&bytes[..end]).to_lowercase();
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    RawHttpResponse {
        status: status.expect("a status"),
        body: bytes[end + 4..].to_vec(),
        head,
    }
}

/// Waits until `condition` holds.
fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let start = now();
    while !condition() {
        assert!(start.elapsed() < Duration::from_secs(20), "{what}");
        thread::park_timeout(Duration::from_millis(5));
    }
}

#[expect(clippy::disallowed_methods, reason = "a test measures real time")]
fn now() -> Instant {
    Instant::now()
}

/// Returns the bound addresses of all listeners.
fn local_addrs(admin: &AdminServer) -> Vec<SocketAddr> {
    admin.listening.values().map(|it| it.local).collect()
}
