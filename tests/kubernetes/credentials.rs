//! Tests of TLS, credentials and impersonation, both from a kubeconfig and from a pod's service account.

use std::fs;

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::kubernetes::objects::service;
use portolan_testkit::kubernetes::{FakeKubernetes, kubeconfig};
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority, TlsFront};
use portolan_testkit::upstream::FakeUpstream;
use serde_json::json;

use super::fixture::{A1, A2, KubernetesFixture, api, directive, until};
use super::secure_api::{SecureApi, watch_services};
use crate::cli::fixture::BINARY;
use crate::server::ServerPorts;

/// The Corefile that the Helm chart of `k8s_gateway` generates.
const CHART: &str = ".:1053 {
    k8s_gateway example.org {
        apex k8s-gateway.network
        ttl 1
        resources HTTPRoute Service
    }
    log
    errors
    health {
        lameduck 5s
    }
    ready
    prometheus 0.0.0.0:9153
    forward . /etc/resolv.conf
    loop
    reload
    loadbalance
}";

/// A script that runs its arguments with a pod's files, in a private mount namespace.
const POD: &str = r#"set -e
mount --bind resolv.conf /etc/resolv.conf
mount -t tmpfs tmpfs /var/run
mkdir -p /var/run/secrets/kubernetes.io
ln -s "$PWD" /var/run/secrets/kubernetes.io/serviceaccount
exec "$@""#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs mounts"]
async fn the_corefile_of_the_chart_runs_in_a_pod_whose_token_is_renewed() -> anyhow::Result<()> {
    require_root()?;
    require(&["unshare"])?;
    let (api, authority, front) = secured("127.0.0.1").await?;
    let pod = |corefile: &str, arguments: &str| {
        ProcessBuilder::program("unshare")?
            .args(["--mount", "sh", "-c", POD, "sh", BINARY])
            .args(arguments.split(' '))
            .env("KUBERNETES_SERVICE_HOST", "127.0.0.1")
            .env("KUBERNETES_SERVICE_PORT", &front.addr().port().to_string())
            .file("ca.crt", authority.pem())
            .file("token", "first\n")
            .file("resolv.conf", "nameserver 192.0.2.53\n")
            .corefile(corefile)
            .start()
    };
    let mut check = pod(CHART, "check Corefile")?;
    check.wait_for_line("Corefile: valid")?;
    ensure!(
        check.wait()?.success() && !check.lines().concat().to_lowercase().contains("warn"),
        "{:?}",
        check.lines()
    );

    // Substitute this test's ports and upstream.
    let ports = ServerPorts::choose();
    let upstream = FakeUpstream::answering().await?;
    let corefile = CHART
        .replace("1053", "@dns")
        .replace("health", "health 127.0.0.1:@health")
        .replace("ready", "ready 127.0.0.1:@ready")
        .replace("0.0.0.0:9153", "127.0.0.1:@metrics")
        .replace("/etc/resolv.conf", &upstream.addr().to_string());
    let server = pod(&ports.fill(&corefile), "-conf Corefile")?;
    ports.await_address("web.prod.example.org", [192, 0, 2, 2])?;
    server.wait_for_line("in-cluster")?;
    fs::write(server.directory().join("token"), "second")?;
    api.require_token("second");
    api.compact();
    api.put(&service("web", "192.0.2.3"));
    ports.await_address("web.prod.example.org", [192, 0, 2, 3])
}

#[test]
fn the_server_has_to_prove_its_name_and_the_token_stays_out_of_the_log() -> anyhow::Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let (_api, authority, front) = runtime.block_on(secured("api.example"))?;
    for (name, token, code) in [
        ("api.example", "first", ""),
        ("", "first", "tls"),
        ("api.example", "stale-token", "401"),
    ] {
        let cluster = json!({
            "server": format!("https://{}/", front.addr()), "tls-server-name": name,
            "certificate-authority-data": STANDARD.encode(authority.pem()),
            "insecure-skip-tls-verify": false,
        });
        let config = json!({
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": {"token": token, "exec": null}}],
        });
        let server =
            KubernetesFixture::start(&config.to_string(), &directive("kubeconfig kubeconfig x"))?;
        if code.is_empty() {
            server.await_answer("web.prod", A2)?;
            continue;
        }
        server
            .site
            .await_count("cannot reach the Kubernetes API", 1)?;
        ensure!(server.metric("errors_total", code)? > 0.0 && server.site.count(token) == 0);
    }
    Ok(())
}

#[test]
#[ignore = "needs haproxy, openssl"]
fn a_version_1_client_certificate_works_and_can_be_replaced_by_a_token() -> anyhow::Result<()> {
    require(&["openssl"])?;
    let client = PemIdentity::version_1("first")?;
    let secure = SecureApi::start(&[&client])?;
    let [certificate, key] = [client.certificate, client.key].map(|it| STANDARD.encode(it));
    let user = format!("client-certificate-data: {certificate}, client-key-data: {key}");
    let server = watch_services(&secure.kubeconfig(&user))?;
    server.await_answer("web.prod", A1)?;
    let path = server.site.process.directory().join("kubeconfig");
    fs::write(path, secure.kubeconfig("token: second"))?;
    secure.rotate();
    server.await_answer("web.prod", A2)
}

#[test]
#[ignore = "needs haproxy"]
fn the_fields_of_a_user_become_headers() -> anyhow::Result<()> {
    let impersonating = "token: first, as: dns, as-uid: '7', as-groups: [a, b], \
                         as-user-extra: {example.org/scope: [c]}";
    for (user, prefix, wanted) in [
        (
            impersonating,
            "impersonate-",
            "extra-example.org%2fscope: c,group: a,group: b,uid: 7,user: dns",
        ),
        ("username: a, password: b", "authorization: ", "Basic YTpi"),
        (
            "auth-provider: {name: oidc, config: {id-token: x}}",
            "authorization: ",
            "Bearer x",
        ),
        (
            "token: 123, tokenFile: '', exec: {command: absent}",
            "authorization: ",
            "Bearer 123",
        ),
    ] {
        let secure = SecureApi::start(&[])?;
        let _server = watch_services(&secure.kubeconfig(user))?;
        until("a request", || !secure.api.requests("").is_empty())?;
        let found = secure.api.headers(prefix).join(",").replace(prefix, "");
        ensure!(found == wanted, "{user}: {found}");
    }
    Ok(())
}

#[test]
fn no_credentials_are_sent_over_plain_http() -> anyhow::Result<()> {
    let api = api(&[service("web", A1)])?;
    let cluster = format!("server: 'http://{}'", api.addr());
    for user in ["token: first", "username: a, password: b"] {
        watch_services(&kubeconfig(&cluster, user))?.await_answer("web.prod", A1)?;
    }
    ensure!(api.headers("authorization").is_empty() && !api.headers("accept").is_empty());
    Ok(())
}

/// Starts an API server that requires the token `first`, behind TLS with a certificate for `name`.
async fn secured(name: &str) -> anyhow::Result<(FakeKubernetes, TestAuthority, TlsFront)> {
    let api = api(&[service("web", A2)])?;
    let authority = TestAuthority::new()?;
    api.require_token("first");
    let front = TlsFront::start(
        &authority.issue(&[name], CertificateValidity::Current)?,
        api.addr(),
    )
    .await?;
    Ok((api, authority, front))
}
