//! Tests of connections to providers: over the address family that works, and through a proxy.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

use anyhow::ensure;
use parking_lot::Mutex;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::tls::{CertificateValidity, TestAuthority, TlsFront};
use portolan_testkit::wait::eventually;
use tokio::runtime::Runtime;

use super::fixture::{command, isolated, relay, start};
use crate::console::lists::api_get;
use crate::docker::fake::FakeEngine;
use crate::problems::await_raised;
use crate::publish::fixture::container;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::TestServer;

/// The URL of the proxy, and the credentials that it requires.
const PROXY: &str = "http://user:se%40cret@127.0.0.1:3128";
const CREDENTIALS: &str = "Basic dXNlcjpzZUBjcmV0";

#[test]
#[ignore = "needs namespaces, mounts, ip, python"]
fn providers_with_a_silent_ipv6_address_are_reached_over_ipv4() -> anyhow::Result<()> {
    let setup = "link add eth0 type veth peer name other\nlink set other up\nlink set eth0 up\n\
                 address add 2001:db8::1/64 dev eth0 nodad\naddress add 192.0.2.2/32 dev lo\n\
                 neighbor add 2001:db8::2 lladdr 02:00:00:00:00:02 dev eth0";
    isolated(setup, || {
        let mock = MockProviders::start_at("0.0.0.0")?;
        let primary = TcpListener::bind("192.0.2.2:5300")?;
        primary.set_nonblocking(true)?;
        let directives = format!(
            "{}; publish rfc2136 provider.test:5300 {{; owner home; zone example.org; }}",
            mock.directive("webhook", "")
                .replace("127.0.0.1", "provider.test")
        );
        let hosts = "2001:db8::2 provider.test\n192.0.2.2 provider.test";
        let _server = publisher(command().file("etc/hosts", hosts), &directives)?;

        mock.await_values("webhook", "app", "A 198.51.100.1")?;
        eventually(|| Ok(primary.accept().map(drop)?))
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip, python"]
fn providers_are_reached_through_a_proxy_that_resolves_their_names() -> anyhow::Result<()> {
    isolated("", || {
        let mock = MockProviders::start()?;
        let authority = TestAuthority::new()?;
        let runtime = Runtime::new()?;
        let identity = authority.issue(&["provider.test"], CertificateValidity::Current)?;
        let api = SocketAddr::from(([127, 0, 0, 1], mock.port));
        let https = runtime.block_on(TlsFront::start(&identity, api))?;
        let requests = start_proxy(https.addr())?;
        let command = command()
            .env("HTTPS_PROXY", PROXY)
            .file("ca.pem", authority.pem());
        let _server = publisher(command, &unresolvable_provider(&mock))?;

        mock.await_values("gandi", "app", "A 198.51.100.1")?;
        let requests = requests.lock().clone();
        ensure!(
            requests.contains("CONNECT provider.test:443 "),
            "{requests}"
        );
        ensure!(!requests.contains(TOKEN), "{requests}");
        Ok(())
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip, python"]
fn a_failing_proxy_is_reported_without_its_credentials() -> anyhow::Result<()> {
    for (url, symptoms) in [
        (
            "http://user:hunter2@127.0.0.1:3128",
            ["authorization required", "127.0.0.1:3128"],
        ),
        (
            "http://user:hunter2@127.0.0.1:3129",
            ["127.0.0.1:3129 cannot be reached", "NO_PROXY"],
        ),
        (
            "socks5://user:hunter2@127.0.0.1:3128",
            ["HTTPS_PROXY is not a usable", "write http://HOST:PORT"],
        ),
    ] {
        isolated("", || {
            let mock = MockProviders::start()?;
            let api = SocketAddr::from(([127, 0, 0, 1], mock.port));
            start_proxy(api)?;
            let command = command()
                .env("HTTPS_PROXY", url)
                .file("ca.pem", TestAuthority::new()?.pem());
            let (site, _engine) =
                publisher(command, &format!("debug; {}", unresolvable_provider(&mock)))?;
            for symptom in symptoms {
                await_raised(&site, "publish_fails", symptom)?;
            }
            let shown = format!("{}{}", site.output(), api_get(&site, "status")?);
            // The second text is the start of the credentials in base64.
            ensure!(
                !shown.contains("hunter2") && !shown.contains("dXNlcj"),
                "{shown}"
            );
            Ok(())
        })?;
    }
    Ok(())
}

/// Starts a server that publishes `app.example.org` with `directives`, and trusts `ca.pem`.
fn publisher(
    command: ProcessBuilder,
    directives: &str,
) -> anyhow::Result<(TestServer, FakeEngine)> {
    let engine = FakeEngine::in_temp_dir()?;
    let app = container("app", "app.example.org", "198.51.100.1");
    engine.control().run(app);
    let docker = format!(
        "docker-cluster {{; {}; host_ip 192.0.2.5; }}",
        engine.property()
    );
    let command = command.file("token", TOKEN).env("SSL_CERT_FILE", "ca.pem");
    Ok((start(command, &format!("{docker}; {directives}"))?, engine))
}

/// Returns a directive for a provider over HTTPS, at a name without an address.
fn unresolvable_provider(mock: &MockProviders) -> String {
    let url = format!("http://127.0.0.1:{}", mock.port);
    mock.directive("gandi", "")
        .replace(&url, "https://provider.test")
}

/// Starts a proxy at [`PROXY`] that tunnels to `target`. Returns the headers that it receives.
fn start_proxy(target: SocketAddr) -> anyhow::Result<Arc<Mutex<String>>> {
    let listener = TcpListener::bind("127.0.0.1:3128")?;
    let requests = Arc::new(Mutex::new(String::new()));
    let log = Arc::clone(&requests);
    let serve = move |mut client: TcpStream| -> io::Result<()> {
        let mut head = String::new();
        let mut byte = [0];
        while !head.ends_with("\r\n\r\n") {
            client.read_exact(&mut byte)?;
            head.push(byte[0].into());
        }
        log.lock().push_str(&head);
        if !head.contains(CREDENTIALS) {
            return client.write_all(b"HTTP/1.1 407 Who are you\r\nContent-Length: 0\r\n\r\n");
        }
        let server = TcpStream::connect(target)?;
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        relay(client, server);
        Ok(())
    };
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            drop(serve(client));
        }
    });
    Ok(requests)
}
