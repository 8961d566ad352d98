//! A server that watches a fake API server, and helpers to check its answers.

use anyhow::ensure;
use hickory_proto::op::{Message, ResponseCode};
use portolan_proto::Rcode;
use portolan_testkit::exposition::sum;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::eventually;
use serde_json::Value;

use crate::dns::upstream::ScriptedUpstream;
use crate::publish::mock::TOKEN;
use crate::server::TestServer;
use crate::support::portolan;

pub(super) const A1: &str = "192.0.2.1";

pub(super) const A2: &str = "192.0.2.2";

/// `A1` and `A2` as one expected answer.
pub(super) const BOTH: &str = "192.0.2.1 192.0.2.2";

/// The address that the upstream returns for every name but `missing.example.org`.
pub(super) const UPSTREAM: &str = "198.51.100.1";

/// A `resources` property with every kind that provides names.
pub(super) const ALL: &str = "resources Ingress Service HTTPRoute TLSRoute GRPCRoute TCPRoute UDPRoute Gateway DNSEndpoint Node";

/// A Portolan server with a Kubernetes source and a fake upstream.
pub(super) struct KubernetesFixture {
    pub(super) site: TestServer,
    command: ProcessBuilder,
    upstream: ScriptedUpstream,
}

/// Starts a fake API server with `objects`.
pub(super) fn api(objects: &[Value]) -> anyhow::Result<FakeKubernetes> {
    let api = FakeKubernetes::start()?;
    for object in objects {
        api.put(object);
    }
    Ok(api)
}

/// Starts a fake API server with `objects`, and a server that has listed them.
pub(super) fn start(
    properties: &str,
    objects: &[Value],
) -> anyhow::Result<(FakeKubernetes, KubernetesFixture)> {
    let api = api(objects)?;
    let server = KubernetesFixture::ready(&api, &directive(properties))?;
    Ok((api, server))
}

/// Returns a `k8s_gateway` directive for `example.org`. Semicolons are later replaced with
/// newlines.
pub(super) fn directive(properties: &str) -> String {
    format!("k8s_gateway example.org {{; kubeconfig kubeconfig; linger 0s; {properties}; }};")
}

/// Waits until `holds` returns true. `what` describes the condition in the error.
pub(super) fn until(what: &str, holds: impl Fn() -> bool) -> anyhow::Result<()> {
    eventually(|| {
        ensure!(holds(), "waited in vain: {what}");
        Ok(())
    })
}

impl KubernetesFixture {
    /// Starts a server with `directives`.
    pub(super) fn start(kubeconfig: &str, directives: &str) -> anyhow::Result<Self> {
        Self::launch(portolan().file("kubeconfig", kubeconfig), directives)
    }

    /// Starts a server with `directives`, from a command that has a kubeconfig.
    pub(super) fn launch(command: ProcessBuilder, directives: &str) -> anyhow::Result<Self> {
        let upstream =
            ScriptedUpstream::start(|query| match query.qname.to_name().to_string().as_str() {
                "missing.example.org." => ReplyBuilder::to(query).rcode(Rcode::NXDOMAIN).send(),
                _ => ReplyBuilder::to(query).a([198, 51, 100, 1], 60).send(),
            })?;
        let command = command.file("token", TOKEN);
        let site = TestServer::launch(command.clone(), &corefile(directives, &upstream))?;
        Ok(Self {
            site,
            command,
            upstream,
        })
    }

    /// Stops the server, calls `meanwhile`, and starts it on the same ports with `directives`.
    pub(super) fn restart(
        &mut self,
        directives: &str,
        meanwhile: impl FnOnce(),
    ) -> anyhow::Result<()> {
        self.site.end()?;
        meanwhile();
        let corefile = corefile(directives, &self.upstream);
        self.site = TestServer::spawn(self.command.clone(), self.site.ports, &corefile)?;
        self.site.await_count("Portolan-", 1)
    }

    /// Starts a server and waits until it is ready.
    pub(super) fn ready(api: &FakeKubernetes, directives: &str) -> anyhow::Result<Self> {
        let server = Self::start(&api.kubeconfig(), directives)?;
        until("ready", || server.is_ready())?;
        Ok(server)
    }

    /// Returns whether `/ready` responds with 200.
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.site.ready(), Ok((200, _)))
    }

    /// Reloads the server with new `directives`.
    pub(super) fn reload(&self, directives: &str) -> anyhow::Result<()> {
        self.site.reload(&corefile(directives, &self.upstream))
    }

    /// Sends the query `NAME [TYPE]`. A name without a trailing dot is relative to `example.org`.
    pub(super) fn query(&self, question: &str) -> anyhow::Result<Message> {
        let (name, rtype) = question.split_once(' ').unwrap_or((question, "A"));
        let zone = if name.ends_with('.') {
            ""
        } else {
            ".example.org"
        };
        self.site
            .ports
            .client()
            .query(&format!("{name}{zone}"), rtype.parse()?)
    }

    /// Returns the sorted answer values, or else `NODATA` or the rcode.
    pub(super) fn values(&self, question: &str) -> anyhow::Result<String> {
        let response = self.query(question)?;
        let mut values: Vec<_> = response
            .answers
            .iter()
            .map(|it| it.data.to_string())
            .collect();
        values.sort();
        Ok(match response.metadata.response_code {
            ResponseCode::NoError if values.is_empty() => "NODATA".to_owned(),
            ResponseCode::NoError => values.join(" "),
            code => format!("{code:?}").to_uppercase(),
        })
    }

    /// Checks that the answer to `question` is `wanted` now.
    pub(super) fn ensure_answer(&self, question: &str, wanted: &str) -> anyhow::Result<()> {
        let found = self.values(question)?;
        ensure!(
            found == wanted,
            "{question} is {found:?}, not {wanted:?}\n{}",
            self.site.output()
        );
        Ok(())
    }

    /// Waits until the answer to `question` is `wanted`.
    pub(super) fn await_answer(&self, question: &str, wanted: &str) -> anyhow::Result<()> {
        eventually(|| self.ensure_answer(question, wanted))
    }

    /// Checks that the log has no warning, except that the server's own health check was slow.
    pub(super) fn ensure_no_warning(&self) -> anyhow::Result<()> {
        let output = self.site.output();
        let is_warning =
            |line: &str| line.contains("WARN") && !line.contains("Local health request");
        ensure!(!output.lines().any(is_warning), "{output}");
        Ok(())
    }

    /// Returns the sum of the series of `portolan_kubernetes_FAMILY` that contain `label`.
    pub(super) fn metric(&self, family: &str, label: &str) -> anyhow::Result<f64> {
        sum(
            &self.site.metrics()?,
            &format!("portolan_kubernetes_{family}"),
            &[label],
        )
    }

    /// Waits until the sum of the series of `portolan_kubernetes_FAMILY` that contain `label`
    /// equals `wanted`.
    pub(super) fn await_metric(
        &self,
        family: &str,
        label: &str,
        wanted: u32,
    ) -> anyhow::Result<()> {
        eventually(|| {
            let found = self.metric(family, label)?;
            ensure!(
                found == f64::from(wanted),
                "{family} {label} is {found}, not {wanted}"
            );
            Ok(())
        })
    }

    /// Waits until the output of a `portolan` subcommand contains all `texts`.
    pub(super) fn await_output(&self, command: &str, texts: &[&str]) -> anyhow::Result<()> {
        self.site.await_output(command, texts).map(drop)
    }
}

/// Returns a Corefile with `directives`, the admin endpoints and the upstream.
fn corefile(directives: &str, upstream: &ScriptedUpstream) -> String {
    let admin = "health 127.0.0.1:@health; ready 127.0.0.1:@ready; prometheus 127.0.0.1:@metrics";
    format!(
        ".:@dns {{; bind 127.0.0.1; {admin}; {directives}; forward . {}; }}",
        upstream.addr()
    )
    .replace(';', "\n")
}
