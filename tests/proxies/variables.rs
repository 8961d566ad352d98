//! Tests of the variables with which the shipped Corefiles read a proxy.

use anyhow::ensure;
use tempfile::TempDir;

use super::{sites, write};
use crate::server::TestServer;

const COREFILE: &str = ".:@dns {\nbind 127.0.0.1\nproxy-names\n}";

#[test]
fn one_variable_has_the_paths_of_several_proxies() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let directory = directory.path();
    let routers = "http:\n  routers:\n    a:\n      rule: Host(`traefik.{{ env \"ZONE\" }}`)\n";
    write(
        directory,
        "caddy/Caddyfile",
        "caddy.{$ZONE}, *.one.{$ZONE} {\nfile_server\n}\n{$SITES} {\nfile_server\n}\n",
    )?;
    write(
        directory,
        "swag/a.conf",
        "server { server_name swag.* *.any.example.org; }\n",
    )?;
    write(directory, "traefik/a.yml", routers)?;
    let files = format!(
        "{0}/caddy/Caddyfile, {0}/swag/,{0}/traefik",
        directory.display()
    );
    let server = TestServer::start_with(COREFILE, |launch, _| {
        launch
            .env("PROXY_FILES", &files)
            .env("PROXY_DOMAIN", "example.org")
            .env(
                "PROXY_ENV",
                "SITES=*.x.example.org, *.y.example.org,ZONE=example.org",
            )
            .env("HOSTIP", "192.0.2.7")
    })?;
    for label in ["caddy", "swag", "traefik", "a.one", "a.b.any", "a.x", "a.y"] {
        server
            .ports
            .await_address(&format!("{label}.example.org"), [192, 0, 2, 7])?;
    }
    ensure!(server.ports.address("a.b.one.example.org")?.is_none());

    let urls: Vec<_> = sites(&server)?
        .iter()
        .filter_map(|site| Some(site["url"].as_str()?.to_owned()))
        .collect();
    let expected = [
        "https://caddy.example.org/",
        "http://swag.example.org/",
        "http://traefik.example.org/",
    ];
    ensure!(urls == expected, "{urls:?}");
    Ok(())
}

#[test]
fn names_point_to_the_address_of_the_proxy_or_else_to_that_of_containers() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    write(directory.path(), "Caddyfile", "a.example.org {\n}\n")?;
    let corefile = |host| {
        let containers =
            format!("docker-cluster {{\ndocker_socket unix:///no/engine\nhost_ip {host}\n}}");
        format!(
            ".:@dns {{\nbind 127.0.0.1\n{containers}\nproxy-names {}\n}}",
            directory.path().display()
        )
    };
    let server = TestServer::start(&corefile("192.0.2.1"))?;
    server
        .ports
        .await_address("a.example.org", [192, 0, 2, 1])?;
    server.reload(&corefile("192.0.2.2"))?;
    server
        .ports
        .await_address("a.example.org", [192, 0, 2, 2])?;

    let server = TestServer::start_with(&corefile("192.0.2.1"), |launch, _| {
        launch
            .env("HOSTIP", "192.0.2.3")
            .env("PROXY_ADDRESS", "192.0.2.4")
    })?;
    server.ports.await_address("a.example.org", [192, 0, 2, 4])
}
