//! Tests of `proxy-url`.

use std::net::SocketAddr;

use anyhow::ensure;
use portolan_testkit::kubernetes::kubeconfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

use super::fixture::{A1, directive};
use super::secure_api::{SecureApi, watch_services};
use crate::server::TestServer;

#[test]
#[ignore = "needs haproxy"]
fn requests_pass_the_proxy_of_the_kubeconfig() -> anyhow::Result<()> {
    let secure = SecureApi::start(&[])?;
    let runtime = Runtime::new()?;
    let proxy = start_proxy(&runtime, secure.port)?;
    // Only the proxy knows this name.
    let cluster = secure.cluster().replace("127.0.0.1", "api.test");
    let with = |password| {
        let cluster = format!("{cluster}, proxy-url: 'http://a:{password}@{proxy}'");
        watch_services(&kubeconfig(&cluster, "token: first"))
    };
    with("b")?.await_answer("web.prod", A1)?;

    let refused = with("s3cret")?;
    refused.await_output("status", &["authorization required", "Check 'proxy-url'"])?;
    ensure!(
        refused.site.count("s3cret") == 0,
        "{}",
        refused.site.output()
    );
    Ok(())
}

#[test]
#[ignore = "needs haproxy"]
fn an_unusable_proxy_in_the_environment_is_ignored() -> anyhow::Result<()> {
    let secure = SecureApi::start(&[])?;
    let corefile = format!("example.org:@dns {{; bind 127.0.0.1; {} }}", directive(""));
    let server = TestServer::start_with(&corefile.replace(';', "\n"), |launch, _| {
        launch
            .env("HTTPS_PROXY", "not a URL")
            .file("kubeconfig", &secure.kubeconfig("token: first"))
    })?;
    server
        .ports
        .await_address("web.prod.example.org", [192, 0, 2, 1])
}

/// Starts a proxy that connects the user `a` with the password `b` to `api.test`, which is `port`
/// on loopback.
fn start_proxy(runtime: &Runtime, port: u16) -> anyhow::Result<SocketAddr> {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    let tasks = runtime.handle().clone();
    runtime.spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tasks.spawn(tunnel(client, port));
        }
    });
    Ok(address)
}

async fn tunnel(mut client: TcpStream, port: u16) -> anyhow::Result<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(client.read_u8().await?.into());
    }
    ensure!(head.starts_with(&format!("CONNECT api.test:{port} ")));
    if !head.contains(": Basic YTpi\r\n") {
        return Ok(client.write_all(b"HTTP/1.1 407 -\r\n\r\n").await?);
    }
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    client.write_all(b"HTTP/1.1 200 -\r\n\r\n").await?;
    copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
