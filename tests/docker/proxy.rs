//! Tests with the engine behind a read-only socket proxy, as in `deploy/compose/socket-proxy.yml`.

use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::docker::FakeService;
use portolan_testkit::http;
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::wait::eventually;

use super::engine::{DockerEngine, names_label};
use super::fake::{FakeEngine, container};
use super::server::start_server;

const SHIPPED: &str = include_str!("../../deploy/compose/socket-proxy/haproxy.cfg");

const SOCKET: &str = "/var/run/docker.sock";

/// HAProxy rules equivalent to those of Tecnativa's proxy with only `CONTAINERS=1`.
const WITHOUT_IMAGES: &str = "\
    mode http
    http-request deny unless METH_GET
    http-request allow if { path,url_dec -m reg -i ^(/v[\\d\\.]+)?/(_ping|version|events|containers) }
    http-request deny
    server engine /var/run/docker.sock
";

/// A Corefile that reaches the engine only through the proxy.
const COREFILE: &str = "\
.:@dns {
    docker-cluster {
        docker_socket PROXY
        host_ip 192.168.16.61
        label NAMES_LABEL
        linger 0s
        unknown_action nxdomain
    }
}
";

#[test]
#[ignore = "needs docker, haproxy, busybox"]
fn read_only_socket_proxy_is_sufficient() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let listed = engine.run_named("listed.example.org")?;
    let proxy = start_shipped(Path::new(SOCKET), false)?;
    let host = format!("tcp://{}", proxy.addr);
    let server = start_server(&COREFILE.replace("PROXY", &host))?;
    server.await_host("listed.example.org")?;
    let started_later = engine.run_named("told.example.org")?;
    server.await_host("told.example.org")?;
    listed.remove()?;
    server.await_rcode("listed.example.org", ResponseCode::NXDomain)?;
    ensure!(!proxy.output().contains(" 403 "), "{}", proxy.output());

    // Check that the proxy really forbids writes.
    let forbidden = DockerEngine::at(&host).docker(&["rm", "--force", started_later.name()]);
    ensure!(forbidden.is_err(), "the proxy lets anything through");
    server.await_host("told.example.org")?;
    proxy.process.wait_for_line(" 403 ").map(drop)
}

#[test]
#[ignore = "needs docker, haproxy, busybox"]
fn all_labels_count_behind_a_proxy_that_refuses_images() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let image = engine.image_with(&[&format!("LABEL {}=built-in.example.org", names_label())])?;
    let _listed = image.run(&[])?;
    let proxy = servers::haproxy().config(WITHOUT_IMAGES).start()?;
    let server = start_server(&COREFILE.replace("PROXY", &format!("tcp://{}", proxy.addr)))?;
    server.await_host("built-in.example.org")?;
    let _started_later = engine.run_named("own.example.org")?;
    server.await_host("own.example.org")
}

#[test]
#[ignore = "needs haproxy"]
fn the_shipped_proxy_passes_every_request_of_the_server() -> anyhow::Result<()> {
    let engine = FakeEngine::in_temp_dir()?;
    let control = engine.control();
    control.put_service(FakeService::new("shop", &names_label(), "shop.example.org"));
    let proxy = start_shipped(engine.socket(), true)?;
    let properties = format!("tcp://{}\nswarm\nnames {{container}}.lan", proxy.addr);
    let server = start_server(&COREFILE.replace("PROXY", &properties))?;
    server.await_host("shop.example.org")?;
    let web = container("web", "web.example.org");
    let image = format!("/images/{}/json", web.image_id().replace("sha256:", ""));
    control.run(web);
    server.await_host("web.example.org")?;
    // Only a Podman with damaged storage is asked for this.
    let podman_networks = "/v4.0.0/libpod/networks/json";
    http::get(proxy.addr.port(), podman_networks)?;

    let expected = [
        "/_ping",
        "/containers/json",
        "/containers/web/json",
        "/events",
        &image,
        "/networks",
        "/nodes",
        "/services",
        "/tasks",
        podman_networks,
        "/version",
    ];
    eventually(|| {
        let requests = engine.request_log();
        let mut paths: Vec<_> = requests
            .iter()
            .filter_map(|request| request.split(' ').next())
            .collect();
        paths.sort_unstable();
        paths.dedup();
        ensure!(paths == expected, "{paths:#?}");
        Ok(())
    })?;
    ensure!(!proxy.output().contains(" 403 "), "{}", proxy.output());
    Ok(())
}

#[test]
#[ignore = "needs haproxy"]
fn the_shipped_proxy_refuses_all_other_requests() -> anyhow::Result<()> {
    // A real engine can damage the volumes of a container whose archive is read.
    let engine = FakeEngine::in_temp_dir()?;
    let proxy = start_shipped(engine.socket(), false)?;
    let port = proxy.addr.port();
    for request in [
        "GET /containers/web/archive?path=/json",
        "HEAD /containers/web/archive?path=/",
        "GET /containers/web/export",
        "GET /containers/web/logs?stdout=1",
        "GET /containers/web/changes",
        "GET /containers/web/top",
        "GET /containers/web/stats",
        "GET /containers/web/attach/ws",
        "GET /containers/json/archive?path=/",
        "GET /containers/web/json/../archive",
        "GET /containers/web%2Farchive%3F/json",
        "GET /containers/../json",
        "GET /exec/ab/json",
        "GET /images/json",
        "GET /images/get?names=web",
        "GET /images/ab/get",
        "GET /images/ab/history",
        "GET /libpod/containers/web/archive?path=/",
        "GET /networks/ab",
        "GET /info",
        "GET /volumes",
        "GET /secrets",
        "GET /services",
        "GET /services/ab/logs",
        "POST /containers/create",
        "POST /containers/json",
        "PUT /containers/web/archive?path=/",
        "DELETE /containers/json",
    ] {
        let (method, path) = request.split_once(' ').context("no method")?;
        for version in ["", "/v1.41", "/v4.0.0"] {
            let response = http::request(port, method, &format!("{version}{path}"), &[])?;
            ensure!(response.status == 403, "{version}: {request}");
        }
    }
    ensure!(http::get(port, "/_ping")?.0 == 200);
    ensure!(engine.request_log() == ["/_ping"]);
    Ok(())
}

/// Starts HAProxy with the shipped rules, on a free port and for the engine at `socket`.
fn start_shipped(socket: &Path, allows_swarm: bool) -> anyhow::Result<OutsideServer> {
    let (_, rules) = SHIPPED.split_once("bind :2375").context("no port")?;
    let services = format!("str({})", u8::from(allows_swarm));
    let rules = rules
        .replace(SOCKET, &socket.to_string_lossy())
        .replace("env(SERVICES)", &services);
    servers::haproxy().config(&rules).start()
}
