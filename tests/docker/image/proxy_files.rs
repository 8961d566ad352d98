//! Tests of the mount of `PROXY_FILES` in `deploy/home`, with real Compose and a real engine.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::program;
use portolan_testkit::wait::eventually;
use serde_json::json;

use super::home::fixture::{FakeInternet, HomeHost};
use crate::cli::fixture::BINARY;
use crate::docker::engine::IMAGE;
use crate::docker::machine::SimulatedLan;

const CADDYFILE: &str = "wiki.example.org {\nreverse_proxy wiki:3000\n}\n";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, nginx, ip, iptables"]
fn compose_1_starts_the_server_whatever_the_path_is() -> anyhow::Result<()> {
    start_with_each_path("docker-compose")
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, current-compose, dig, nginx, ip, iptables"]
fn current_compose_starts_the_server_whatever_the_path_is() -> anyhow::Result<()> {
    start_with_each_path("current-compose")
}

fn start_with_each_path(compose: &str) -> anyhow::Result<()> {
    let lan = SimulatedLan::start(1)?;
    let internet = FakeInternet::start(&lan)?;
    let host = prepare(&lan, &internet)?;
    let up = |path: &str| {
        host.shell(&format!("PROXY_FILES=\"{path}\" {compose} up -d -t 0"))?;
        host.await_answer("www.example.net", &internet.address)
    };

    // The second path lacks its first slash.
    for mistyped in ["$PWD/my porxy/", "${PWD#/}/proxy"] {
        up(mistyped).context(mistyped)?;
    }

    host.write("Caddyfile", CADDYFILE)?;
    host.shell("docker volume create proxy")?;
    let volume = host.shell("docker volume inspect -f '{{.Mountpoint}}' proxy")?;
    let path = format!("{}/caddy", volume.trim());
    host.shell(&format!("install -D -m 644 Caddyfile {path}/Caddyfile"))?;
    up(&path)?;
    host.await_answer("wiki.example.org", host.machine.address())?;

    host.shell(&format!("mv {path} {path}.old"))?;
    let seen = host.shell(&format!(
        "docker restart -t 0 portolan >/dev/null; docker exec portolan busybox ls {path}/.."
    ))?;
    ensure!(seen == "caddy\n", "the server sees {seen}");
    host.await_answer("www.example.net", &internet.address)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, nginx, ip, iptables"]
fn a_replaced_directory_is_reported_with_the_restart_that_mends_it() -> anyhow::Result<()> {
    let lan = SimulatedLan::start(1)?;
    let internet = FakeInternet::start(&lan)?;
    let host = prepare(&lan, &internet)?;
    host.write("proxy/Caddyfile", CADDYFILE)?;
    host.shell("echo PROXY_FILES=$PWD/proxy >>.env")?;
    host.up()?;
    host.await_answer("wiki.example.org", host.machine.address())?;
    let status = || host.command("status --all || true");
    ensure!(!status()?.contains("has been moved"));

    host.shell("mv proxy proxy.old")?;
    host.write("proxy/Caddyfile", &CADDYFILE.replace("wiki", "music"))?;
    eventually(|| {
        let said = status()?.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(said.contains("has been moved"), "{said}");
        ensure!(said.contains("docker restart portolan"), "{said}");
        Ok(())
    })?;

    host.shell("docker restart portolan")?;
    host.await_answer("music.example.org", host.machine.address())?;
    ensure!(!status()?.contains("has been moved"));
    Ok(())
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, nginx, ip, iptables"]
fn the_user_of_a_proxy_reads_its_private_files_and_keeps_the_state() -> anyhow::Result<()> {
    let lan = SimulatedLan::start(1)?;
    let internet = FakeInternet::start(&lan)?;
    let host = prepare(&lan, &internet)?;
    host.write("proxy/Caddyfile", CADDYFILE)?;
    host.shell("chown 568 proxy/Caddyfile; chmod 600 proxy/Caddyfile")?;
    host.shell("echo PROXY_FILES=$PWD/proxy >>.env")?;
    host.up()?;
    eventually(|| host.command("record set nas.home.arpa 192.0.2.7"))?;
    host.await_answer("wiki.example.org", &internet.address)?;

    host.shell("echo PORTOLAN_USER=568 >>.env")?;
    host.up()?;
    host.await_answer("wiki.example.org", host.machine.address())?;
    host.await_answer("nas.home.arpa", "192.0.2.7")?;
    host.command("record set nas.home.arpa 192.0.2.8").map(drop)
}

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, current-compose, current-caddy, dig, nginx, ip, iptables"]
fn a_caddy_with_two_variables_of_its_container_needs_only_the_path() -> anyhow::Result<()> {
    let lan = SimulatedLan::start(1)?;
    let internet = FakeInternet::start(&lan)?;
    let host = prepare(&lan, &internet)?;
    host.write(
        "proxy/Caddyfile",
        "http://wiki.{$DOMAIN}, http://{$SHOP:localhost} {\nrespond {host}\n}\n",
    )?;
    let caddy = json!({
        "image": IMAGE,
        "stop_signal": "SIGKILL",
        "command": "caddy run --config /etc/caddy/Caddyfile",
        "environment": {"DOMAIN": "example.org", "SHOP": "shop.example.net"},
        "ports": ["80:80"],
        "volumes": [
            "./proxy:/etc/caddy:ro",
            format!("{}:/bin/caddy:ro", program::find("current-caddy")?.display()),
            "/lib:/lib:ro",
            "/lib64:/lib64:ro",
        ],
    });
    host.write("caddy.yml", &format!("services:\n  caddy: {caddy:#}\n"))?;
    host.shell(
        "echo PROXY_FILES=$PWD/proxy >>.env
         current-compose -p caddy -f caddy.yml up -d
         current-compose up -d",
    )?;

    let address = host.machine.address();
    let web = format!("{address}:80").parse()?;
    for name in ["wiki.example.org", "shop.example.net"] {
        host.await_answer(name, address)?;
        let fetch = || HttpRequest::get("/").host(name).send_to(web)?.success();
        ensure!(eventually(|| lan.enter(fetch))? == name);
    }
    eventually(|| host.command("status").map(drop))
}

/// Copies `deploy/home` to the first machine. In place of the image, which is slow to build with a debug build, its
/// container gets the binary and the libraries of this machine.
fn prepare<'a>(lan: &'a SimulatedLan, internet: &FakeInternet) -> anyhow::Result<HomeHost<'a>> {
    let host = HomeHost::new(lan, 0, internet)?;
    let service = json!({
        "image": IMAGE,
        "entrypoint": "/bin/portolan",
        "working_dir": "/etc/coredns",
        "environment": {"STATE_DIRECTORY": "/var/lib/portolan"},
        "volumes": [format!("{BINARY}:/bin/portolan:ro"), "/lib:/lib:ro", "/lib64:/lib64:ro"],
    });
    let binary = format!("services:\n  portolan: {service:#}\n");
    host.write("binary.yml", &binary)?;
    host.write(
        ".env",
        "COMPOSE_FILE=compose.yml:compose.override.yml:binary.yml\n",
    )?;
    Ok(host)
}
