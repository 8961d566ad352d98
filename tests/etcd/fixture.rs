//! An etcd with SkyDNS keys, and a server that answers from it.

use anyhow::{Context as _, ensure};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::eventually;

use crate::server::TestServer;
use crate::support::dig;

/// A server and the etcd that it reads.
pub(super) struct Site {
    pub(super) server: TestServer,
    pub(super) etcd: EtcdCluster,
}

/// Returns the full form of a key that is relative to the zone `example.org`.
pub(super) fn key(relative: &str) -> String {
    format!("/skydns/org/example/{relative}")
}

/// Returns the value for an address or a name.
pub(super) fn host(host: &str) -> String {
    format!(r#"{{"host":"{host}"}}"#)
}

/// Returns a Corefile with further `properties` of `etcd` and further `directives`.
pub(super) fn corefile(etcd: &EtcdCluster, properties: &str, directives: &str) -> String {
    format!(
        ".:@dns {{
    bind 127.0.0.1
    health 127.0.0.1:@health
    ready 127.0.0.1:@ready
    prometheus 127.0.0.1:@metrics
    etcd example.org {{
        {}
        {properties}
    }}
    {directives}
}}
",
        etcd.endpoint_property()
    )
}

impl Site {
    /// Starts a site with keys that are relative to `example.org`.
    pub(super) fn start(keys: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(keys, "", "")
    }

    /// Starts a site with the additions of [`corefile`], and waits until it is ready.
    pub(super) fn start_with(
        keys: &[(&str, &str)],
        properties: &str,
        directives: &str,
    ) -> anyhow::Result<Self> {
        let etcd = EtcdCluster::start(1)?;
        for (relative, value) in keys {
            etcd.put(&key(relative), value)?;
        }
        let site = Self::serve(etcd, properties, directives)?;
        site.await_ready()?;
        Ok(site)
    }

    /// Starts a server for `etcd`, without waiting for its keys.
    pub(super) fn serve(
        etcd: EtcdCluster,
        properties: &str,
        directives: &str,
    ) -> anyhow::Result<Self> {
        let server = TestServer::start(&corefile(&etcd, properties, directives))?;
        Ok(Self { server, etcd })
    }

    pub(super) fn await_ready(&self) -> anyhow::Result<()> {
        let is_ready = || {
            self.server
                .ready()
                .ok()
                .filter(|(status, _)| *status == 200)
        };
        eventually(is_ready).with_context(|| self.server.output())?;
        Ok(())
    }

    /// Runs `dig` with a query such as `web.example.org A`, and returns its output with single
    /// spaces.
    pub(super) fn dig(&self, query: &str) -> anyhow::Result<String> {
        let output = dig(self.server.addr(), &query.split(' ').collect::<Vec<_>>())?;
        let lines: Vec<_> = output
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        Ok(lines.join("\n"))
    }

    /// Checks the response code and the answer section, in which each record is `TYPE VALUE` and
    /// the order does not matter. UDP without a cookie takes the fast path, and TCP does not.
    pub(super) fn expect(&self, query: &str, rcode: &str, records: &[&str]) -> anyhow::Result<()> {
        let mut expected = records.to_vec();
        expected.sort_unstable();
        for transport in ["+nocookie", "+tcp"] {
            let output = self.dig(&format!("{query} {transport} +noall +comments +answer"))?;
            let mut found: Vec<_> = output
                .lines()
                .filter(|line| !line.starts_with(';'))
                .filter_map(|line| line.splitn(4, ' ').nth(3))
                .collect();
            found.sort_unstable();
            let has_rcode = output.contains(&format!("status: {rcode},"));
            ensure!(
                has_rcode && found == expected,
                "{query} {transport}:\n{output}"
            );
        }
        Ok(())
    }

    /// Waits until [`Self::expect`] succeeds.
    pub(super) fn await_answer(
        &self,
        query: &str,
        rcode: &str,
        records: &[&str],
    ) -> anyhow::Result<()> {
        eventually(|| self.expect(query, rcode, records))
    }

    /// Waits until the output of `dig` contains `text`.
    pub(super) fn await_text(&self, query: &str, text: &str) -> anyhow::Result<()> {
        eventually(|| {
            let output = self.dig(query)?;
            ensure!(output.contains(text), "no {text:?} in:\n{output}");
            Ok(())
        })
    }

    /// Returns the number of calls of a gRPC method that etcd has received.
    pub(super) fn calls(&self, method: &str) -> anyhow::Result<u64> {
        let metrics = self.etcd.metrics()?;
        let label = format!("grpc_method=\"{method}\"");
        let count = metrics
            .lines()
            .find(|line| line.starts_with("grpc_server_started_total") && line.contains(&label))
            .and_then(|line| line.rsplit(' ').next())
            .with_context(|| format!("no count of {method}"))?;
        Ok(count.parse()?)
    }
}
