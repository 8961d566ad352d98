//! A server with a dynamic zone, containers, a hosts file and a token.

use std::ops::Deref;

use anyhow::{Context as _, ensure};
use portolan_testkit::http;
use portolan_testkit::http::HttpResponse;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use crate::cli::fixture::{CommandOutput, run};
use crate::console::fixture::EngineFixture;
use crate::dynupdate::fixture::{ALLOW_ADMIN, UpdateServer, await_values, corefile};
use crate::support::portolan;

pub(crate) const TOKEN: &str = "0123456789abcdef0123456789abcdef";
pub(crate) const BEARER: &str = "Authorization: Bearer 0123456789abcdef0123456789abcdef";
pub(crate) const WITH_TOKEN: &str = "console {\ntoken_file token\n}";

/// The `Origin` header of a form on the console's own pages.
pub(crate) const OWN_ORIGIN: &str = "Origin: http://localhost";

/// Text that would be markup in a page, a command in a shell and a control sequence in a terminal.
pub(crate) const HOSTILE: &str = "<script>alert(1)</script>\"'><b>$(id)\u{1b}[2J\u{9b}\u{202e};x";

/// A server for `example.org`, in which a container has `web` and a hosts file has `router`. The
/// key `admin` may change everything, and `acme` only TXT records.
pub(crate) struct DynamicFixture {
    server: UpdateServer,
    pub(crate) engine: EngineFixture,
}

impl DynamicFixture {
    /// Starts the server with more `directives`.
    pub(crate) fn start(directives: &str) -> anyhow::Result<Self> {
        let engine = EngineFixture::start()?;
        engine.run("web", "web.example.org");
        let directives = format!(
            "hosts hosts\ndocker-cluster {{\ndocker_socket {}\nhost_ip 192.0.2.10\n\
             linger 0s\n}}\n{directives}",
            engine.host()
        );
        let corefile = corefile(&format!("{ALLOW_ADMIN}\nallow acme * TXT"), &directives);
        let command = portolan()
            .file("token", TOKEN)
            .file("hosts", "192.0.2.1 router.example.org\n");
        let server = UpdateServer::launch(command, &corefile)?;
        await_values(server.addr(), "web", "A", &["192.0.2.10"])?;
        Ok(Self { server, engine })
    }

    /// Sends a request with these header fields to a path below `/api/v1/records/`.
    pub(crate) fn request(
        &self,
        method: &str,
        path: &str,
        fields: &[&str],
        body: &str,
    ) -> anyhow::Result<HttpResponse> {
        let path = format!("/api/v1/records/{path}");
        http::send(self.ports.health, method, &path, fields, body)
    }

    /// Sends a request with the token, and returns its JSON if it has the `expected` status.
    pub(crate) fn api(
        &self,
        method: &str,
        path: &str,
        body: &str,
        expected: u16,
    ) -> anyhow::Result<Value> {
        let response = self.request(method, path, &[BEARER], body)?;
        let text = String::from_utf8(response.body)?;
        let status = response.status;
        ensure!(status == expected, "{method} {path}: {status} {text}");
        Ok(serde_json::from_str(&text)?)
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn output(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let ended = command(self, arguments)?;
        ended.ensure_code(0)?;
        Ok(ended.stdout)
    }

    /// Waits until `explain` gives this cause for a name, and returns the explanation for root.
    pub(crate) fn explain(&self, name: &str, rtype: &str, cause: &str) -> anyhow::Result<Value> {
        eventually(|| {
            let ended = command(self, &["explain", name, rtype, "--json"])?;
            let explanation: Value = serde_json::from_str(&ended.stdout)?;
            ensure!(explanation["cause"] == cause, "{explanation:#}");
            Ok(explanation)
        })
    }

    /// Logs in, and returns the `Cookie` header of further requests.
    pub(crate) fn log_in(&self) -> anyhow::Result<String> {
        let form = format!("token={TOKEN}");
        let response = http::post_form(self.ports.health, "/login", &[OWN_ORIGIN], &form)?;
        let cookie = response.field("set-cookie").context("no cookie")?;
        let (cookie, _) = cookie.split_once(';').context("no attributes")?;
        Ok(format!("Cookie: {cookie}"))
    }

    /// Returns a page as a client with these header fields sees it.
    pub(crate) fn page(&self, path: &str, fields: &[&str]) -> anyhow::Result<String> {
        let response = http::request(self.ports.health, "GET", path, fields)?;
        Ok(String::from_utf8(response.body)?)
    }
}

impl Deref for DynamicFixture {
    type Target = UpdateServer;

    fn deref(&self) -> &UpdateServer {
        &self.server
    }
}

/// Runs a command over the socket of a server.
pub(crate) fn command(server: &UpdateServer, arguments: &[&str]) -> anyhow::Result<CommandOutput> {
    let at = format!("portolan/{}", server.ports.dns);
    run(&[arguments, &["--at", &at]].concat(), &[])
}

/// Fails unless a JSON string contains `part`.
pub(crate) fn ensure_has(text: &Value, part: &str) -> anyhow::Result<()> {
    let has_part = text.as_str().is_some_and(|text| text.contains(part));
    ensure!(has_part, "{text} lacks {part:?}");
    Ok(())
}
