//! A server that follows a fake API server, and what it answers.

use anyhow::ensure;
use hickory_proto::op::{Message, ResponseCode};
use portolan_testkit::exposition::sum;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::process::Signal;
use portolan_testkit::upstream::ReplyBuilder;
use serde_json::Value;

use crate::cli::fixture::{ServerFixture, run};
use crate::dns::upstream::ScriptedUpstream;
use crate::publish::fixture::eventually;
use crate::publish::mock::TOKEN;

/// An address.
pub(super) const A1: &str = "192.0.2.1";

/// A second one.
pub(super) const A2: &str = "192.0.2.2";

/// Both.
pub(super) const BOTH: &str = "192.0.2.1 192.0.2.2";

/// What the upstream answers.
pub(super) const UPSTREAM: &str = "198.51.100.1";

/// All kinds that give names.
pub(super) const ALL: &str = "resources Ingress Service HTTPRoute TLSRoute GRPCRoute TCPRoute UDPRoute Gateway DNSEndpoint Node";

/// A server with an upstream.
pub(super) struct KubernetesFixture {
    /// The server.
    pub(super) site: ServerFixture,
    /// Its upstream.
    upstream: ScriptedUpstream,
}

/// An API server with these objects.
pub(super) fn api(objects: &[Value]) -> anyhow::Result<FakeKubernetes> {
    let api = FakeKubernetes::start()?;
    for object in objects {
        api.put(object);
    }
    Ok(api)
}

/// An API server with these objects, and a server that knows them.
pub(super) fn start(
    properties: &str,
    objects: &[Value],
) -> anyhow::Result<(FakeKubernetes, KubernetesFixture)> {
    let api = api(objects)?;
    let server = KubernetesFixture::ready(&api, &directive(properties))?;
    Ok((api, server))
}

/// The directive for `example.org`; a semicolon ends a line.
pub(super) fn directive(properties: &str) -> String {
    format!("k8s_gateway example.org {{; kubeconfig kubeconfig; linger 0s; {properties}; }};")
}

/// Waits until something holds.
pub(super) fn until(what: &str, holds: impl Fn() -> bool) -> anyhow::Result<()> {
    eventually(|| {
        ensure!(holds(), "waited in vain: {what}");
        Ok(())
    })
}

// === impl Server ===

impl KubernetesFixture {
    /// Starts one with these directives.
    pub(super) fn start(kubeconfig: &str, directives: &str) -> anyhow::Result<Self> {
        let upstream = ScriptedUpstream::start(|query| {
            ReplyBuilder::to(query).a([198, 51, 100, 1], 60).send()
        })?;
        let site = ServerFixture::start_with(&corefile(directives, &upstream), |launch, _| {
            launch.file("kubeconfig", kubeconfig).file("token", TOKEN)
        })?;
        Ok(Self { site, upstream })
    }

    /// Starts one, and waits until it is ready.
    pub(super) fn ready(api: &FakeKubernetes, directives: &str) -> anyhow::Result<Self> {
        let server = Self::start(&api.kubeconfig(), directives)?;
        until("ready", || server.is_ready())?;
        Ok(server)
    }

    /// Whether `/ready` says so.
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.site.ready(), Ok((200, _)))
    }

    /// Has it take other directives.
    pub(super) fn reload(&self, directives: &str) -> anyhow::Result<()> {
        let before = self.site.count("Reloading complete");
        self.site.rewrite(&corefile(directives, &self.upstream))?;
        self.site.process.signal(Signal::SIGUSR1)?;
        self.site.await_count("Reloading complete", before + 1)
    }

    /// The response to `NAME [TYPE]`. A name without a final dot is below `example.org`.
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

    /// The sorted values of an answer, or its code.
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

    /// Fails unless that is the answer now.
    pub(super) fn ensure_answer(&self, question: &str, wanted: &str) -> anyhow::Result<()> {
        let found = self.values(question)?;
        ensure!(
            found == wanted,
            "{question} is {found:?}, not {wanted:?}\n{}",
            self.site.output()
        );
        Ok(())
    }

    /// Waits until that is the answer.
    pub(super) fn await_answer(&self, question: &str, wanted: &str) -> anyhow::Result<()> {
        eventually(|| self.ensure_answer(question, wanted))
    }

    /// The sum of the series of `portolan_kubernetes_FAMILY` that contain a text.
    pub(super) fn metric(&self, family: &str, label: &str) -> anyhow::Result<f64> {
        sum(
            &self.site.metrics()?,
            &format!("portolan_kubernetes_{family}"),
            &[label],
        )
    }

    /// Waits until that sum has a value.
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

    /// Waits until a command prints all these texts.
    pub(super) fn await_output(&self, command: &str, texts: &[&str]) -> anyhow::Result<()> {
        let line = format!("{command} --at 127.0.0.1:{}", self.site.ports.health);
        let mut output = String::new();
        let matched = portolan_testkit::process::wait_for(|| {
            let ended = run(&Vec::from_iter(line.split(' ')), &[]).ok()?;
            output = Vec::from_iter(ended.stdout.split_whitespace()).join(" ");
            texts.iter().all(|text| output.contains(text)).then_some(())
        });
        ensure!(matched.is_some(), "{command}: no {texts:?} in {output}");
        Ok(())
    }
}

/// A Corefile with these directives.
fn corefile(directives: &str, upstream: &ScriptedUpstream) -> String {
    let admin = "health 127.0.0.1:@health; ready 127.0.0.1:@ready; prometheus 127.0.0.1:@metrics";
    format!(
        ".:@dns {{; bind 127.0.0.1; {admin}; {directives}; forward . {}; }}",
        upstream.addr()
    )
    .replace(';', "\n")
}
