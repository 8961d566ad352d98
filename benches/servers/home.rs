//! Portolan with the Corefile of `deploy/home`, as a measured server.

use std::net::Ipv4Addr;

use super::engine::{ContainerEngine, HOST_ADDRESS, container};
use super::features::{LIST_FILE, block_list};
use super::{MeasuredServer, ServerCommand, ServerPlacement};
use crate::names::{self, CONTAINER, HOME_LIST_NAMES, ZONE};
use crate::options::PortolanBuild;

const COREFILE: &str = include_str!("../../deploy/home/Corefile");

/// Starts a server with one container and a block list, which asks the port `upstream` over TLS.
pub(super) fn start(
    build: &PortolanBuild,
    upstream: u16,
    placement: ServerPlacement,
) -> anyhow::Result<MeasuredServer> {
    let engine = ContainerEngine::start()?;
    engine.control().put(container("web", CONTAINER));
    let corefile = COREFILE
        .replace("} 9.9.9.9 {", "} {")
        .replace("blocklist {", &format!("blocklist {LIST_FILE} {{"));
    let command = ServerCommand::new(&build.label, &build.path, placement);
    let (ip, port) = command.endpoint();
    let console_port = command.http.port();
    let server = command
        .file("Corefile", &corefile)
        .file(LIST_FILE, &block_list(HOME_LIST_NAMES))
        .env("UPSTREAMS", &format!("tls://127.0.0.1%{ZONE}:{upstream}"))
        .env("SSL_CERT_FILE", "cert.pem")
        .env("BIND", &ip.to_string())
        .env("DNS_PORT", &port.to_string())
        .env("CONSOLE_PORT", &console_port.to_string())
        .env("DOCKER_SOCKET", &engine.url())
        .env("HOSTIP", &HOST_ADDRESS.to_string())
        .env("STATE_DIRECTORY", "state")
        .start()?;
    server.await_answer(CONTAINER, HOST_ADDRESS)?;
    server.await_answer(&names::listed(0), Ipv4Addr::UNSPECIFIED)?;
    Ok(MeasuredServer {
        _engine: Some(engine),
        ..server
    })
}
