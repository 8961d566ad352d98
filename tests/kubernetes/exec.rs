//! Tests of the credential plugins (`exec`) of kubeconfigs.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use anyhow::ensure;
use portolan_testkit::kubernetes::kubeconfig;
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::program::{require, require_root};
use portolan_testkit::tls::PemIdentity;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::fixture::{A1, A2, ALL, KubernetesFixture, api, directive, until};
use super::publish::ACCOUNT;
use super::secure_api::{SecureApi, watch_services};
use crate::cli::fixture::run;
use crate::publish::mock::{MockProviders, TOKEN};
use crate::server::TestServer;

/// A credential plugin that records its runs and prints the file `output`.
struct FakePlugin(TempDir);

const API_VERSION: &str = "client.authentication.k8s.io/v1";

/// The plugin's commands. `HERE` is its directory.
const SCRIPT: &str = r#"cd "$HERE"; printf %s "$KUBERNETES_EXEC_INFO" > request; id -u >> runs
echo s3cret >&2; cat output"#;

#[test]
#[ignore = "needs haproxy"]
fn all_watchers_share_a_token_that_is_renewed_when_it_is_refused() -> anyhow::Result<()> {
    let secure = SecureApi::start(&[])?;
    let plugin = FakePlugin::new()?;
    plugin.prints(&json!({"token": "first", "expirationTimestamp": "2200-01-01T00:00:00Z"}))?;
    let server = KubernetesFixture::start(&secure.kubeconfig(&plugin.user("sh")), &directive(ALL))?;
    server.await_answer("web.prod", A1)?;
    until("ready", || server.is_ready())?;
    ensure!(plugin.runs().len() == 1, "{:?}", plugin.runs());
    let request: Value = serde_json::from_slice(&fs::read(plugin.0.path().join("request"))?)?;
    let spec = &request["spec"];
    let url = format!("https://127.0.0.1:{}", secure.port);
    ensure!(
        request["apiVersion"] == API_VERSION
            && spec["interactive"] == false
            && spec["cluster"]["server"] == url
            && spec["cluster"]["certificate-authority-data"].is_string(),
        "{request}"
    );

    plugin.prints(&json!({"token": "second"}))?;
    secure.rotate();
    server.await_answer("web.prod", A2)
}

#[test]
#[ignore = "needs haproxy, openssl"]
fn a_client_certificate_is_presented_and_renewed() -> anyhow::Result<()> {
    require(&["openssl"])?;
    let first = PemIdentity::version_1("first")?;
    let second = PemIdentity::version_1("second")?;
    let secure = SecureApi::start(&[&first, &second])?;
    let plugin = FakePlugin::new()?;
    let status =
        |it: PemIdentity| json!({"clientCertificateData": it.certificate, "clientKeyData": it.key});
    plugin.prints(&status(first))?;
    let server = watch_services(&secure.kubeconfig(&plugin.user("sh")))?;
    server.await_answer("web.prod", A1)?;
    plugin.prints(&status(second))?;
    secure.rotate();
    server.await_answer("web.prod", A2)
}

#[test]
#[ignore = "needs haproxy"]
fn a_failing_plugin_is_a_problem_until_it_works() -> anyhow::Result<()> {
    let secure = SecureApi::start(&[])?;
    let plugin = FakePlugin::new()?;
    let server = watch_services(&secure.kubeconfig(&plugin.user("sh")))?;
    server.await_output(
        "status",
        &["plugin 'sh' failed (exit status: 1)", "the server's PATH"],
    )?;
    ensure!(server.metric("errors_total", "credentials")? > 0.0);
    plugin.prints(&json!({"token": "first"}))?;
    server.await_answer("web.prod", A1)?;
    ensure!(server.site.count("s3cret") == 0, "{}", server.site.output());
    Ok(())
}

#[test]
fn no_plugin_runs_for_check_or_for_plain_http() -> anyhow::Result<()> {
    let api = api(&[])?;
    let plugin = FakePlugin::new()?;
    let config = |scheme| {
        kubeconfig(
            &format!("server: '{scheme}://{}'", api.addr()),
            &plugin.user("sh"),
        )
    };
    let corefile = format!("example.org {{; {} }}", directive("")).replace(';', "\n");
    let ended = run(
        &["check"],
        &[("Corefile", &corefile), ("kubeconfig", &config("https"))],
    )?;
    ensure!(
        ended.code == Some(0) && ended.stderr.is_empty(),
        "{ended:?}"
    );
    let server = watch_services(&config("http"))?;
    server.await_metric("connected", "\"Service\"", 1)?;
    ensure!(plugin.runs().is_empty());
    Ok(())
}

#[test]
#[ignore = "needs root, haproxy"]
fn a_plugin_beside_the_kubeconfig_runs_only_after_root_is_dropped() -> anyhow::Result<()> {
    require_root()?;
    let secure = SecureApi::start(&[])?;
    let plugin = FakePlugin::new()?;
    plugin.prints(&json!({"token": "first"}))?;
    let directory = plugin.0.path();
    symlink("/bin/sh", directory.join("plugin"))?;
    fs::write(
        directory.join("config"),
        secure.kubeconfig(&plugin.user("./plugin")),
    )?;
    for (name, mode) in [("", 0o777), ("config", 0o644), ("output", 0o644)] {
        fs::set_permissions(directory.join(name), fs::Permissions::from_mode(mode))?;
    }
    let corefile = format!(
        "example.org:@dns {{\nbind 127.0.0.1\nk8s_gateway {{\nkubeconfig {}/config\n}}\n}}",
        directory.display()
    );
    let server = TestServer::start_with(&corefile, |it, _| it.args(["--user", "65534:65534"]))?;
    server
        .ports
        .await_address("web.prod.example.org", [192, 0, 2, 1])?;
    ensure!(plugin.runs() == ["65534"], "{:?}", plugin.runs());
    Ok(())
}

#[test]
#[ignore = "needs haproxy, python"]
fn publish_once_runs_the_plugin() -> anyhow::Result<()> {
    let mock = MockProviders::start()?;
    let secure = SecureApi::start(&[])?;
    let plugin = FakePlugin::new()?;
    plugin.prints(&json!({"token": "first"}))?;
    secure.api.put(&ingress("a", "a.example.org", A1));
    let directives = directive("publish_only") + &mock.directive(ACCOUNT, "");
    let corefile = format!(". {{; {directives} }}").replace(';', "\n");
    let config = secure.kubeconfig(&plugin.user("sh"));
    let files = [
        ("Corefile", &*corefile),
        ("kubeconfig", &config),
        ("token", TOKEN),
    ];
    run(&["publish", "--once"], &files)?.ensure_code(0)?;
    ensure!(plugin.runs().len() == 1, "{:?}", plugin.runs());
    Ok(())
}

impl FakePlugin {
    /// Creates a plugin that fails until it has something to print.
    fn new() -> anyhow::Result<Self> {
        Ok(Self(TempDir::new()?))
    }

    /// Returns the kubeconfig fields of a user with this plugin, whose command is `shell`.
    fn user(&self, shell: &str) -> String {
        let exec = json!({
            "apiVersion": API_VERSION, "command": shell, "args": ["-c", SCRIPT],
            "env": [{"name": "HERE", "value": self.0.path()}],
            "interactiveMode": "IfAvailable", "provideClusterInfo": true,
        });
        format!("exec: {exec}")
    }

    /// Sets the `status` that the plugin prints.
    fn prints(&self, status: &Value) -> anyhow::Result<()> {
        let output = json!({"apiVersion": API_VERSION, "kind": "ExecCredential", "status": status});
        let draft = self.0.path().join("draft");
        fs::write(&draft, output.to_string())?;
        Ok(fs::rename(draft, self.0.path().join("output"))?)
    }

    /// Returns the user ID of each run so far.
    fn runs(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.path().join("runs")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }
}
