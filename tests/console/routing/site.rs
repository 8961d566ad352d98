//! Starts the server of a generated case, together with what its sources read.

use anyhow::{Context as _, ensure};
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::generate::{PRIMARY, RoutingCase};
use super::list;
use crate::cli::fixture::run;
use crate::console::fixture::EngineFixture;
use crate::console::lists::api_get;
use crate::server::TestServer;
use crate::support::portolan;

/// A server whose sources have all loaded.
pub(super) struct RoutingSite {
    pub(super) server: TestServer,
    /// The server's Corefile and the other files in its directory.
    pub(super) files: Vec<(String, String)>,
    _primary: Option<TestServer>,
    _kubernetes: FakeKubernetes,
    _state: TempDir,
}

impl RoutingSite {
    /// Starts a site whose keys in `etcd` lie below `etcd_path`.
    pub(super) fn start(
        case: &RoutingCase,
        engine: &EngineFixture,
        etcd: &EtcdCluster,
        etcd_path: &str,
    ) -> anyhow::Result<Self> {
        for (number, (name, address)) in case.containers.iter().enumerate() {
            let labels = [("joyride.host.name", *name), ("portolan.target", address)];
            engine.run_with(&format!("c{number}"), &labels);
        }
        if let Some((name, address)) = &case.etcd_record {
            let labels: Vec<&str> = name.rsplit('.').collect();
            let key = format!("{etcd_path}{}", labels.join("/"));
            etcd.put(&key, &format!(r#"{{"host":"{address}"}}"#))?;
        }
        let kubernetes = FakeKubernetes::start()?;
        if let Some((name, address)) = &case.ingress {
            kubernetes.put(&ingress("app", name.trim_end_matches('.'), address));
        }

        let state = TempDir::new()?;
        let command = portolan().env("STATE_DIRECTORY", &state.path().to_string_lossy());
        if let Some((name, address)) = &case.custom_record {
            store_custom_record(command.clone(), name, address)?;
        }

        let mut corefile = case.corefile.clone();
        let mut primary = None;
        if let Some((apex, text)) = &case.primary_zone {
            let server = start_primary(apex, text)?;
            corefile = corefile.replace(PRIMARY, &server.addr().to_string());
            primary = Some(server);
        }

        let mut files = case.files.clone();
        files.push(("kubeconfig".to_owned(), kubernetes.kubeconfig()));
        let command = files
            .iter()
            .fold(command, |command, (name, text)| command.file(name, text));
        let server = TestServer::launch(command, &corefile)?;
        eventually(|| ensure_loaded(&server)).with_context(|| server.output())?;
        files.push(("Corefile".to_owned(), server.ports.fill(&corefile)));
        Ok(Self {
            server,
            files,
            _primary: primary,
            _kubernetes: kubernetes,
            _state: state,
        })
    }
}

/// Leaves a custom record in the state directory of `command`, so that the next server starts with it.
fn store_custom_record(command: ProcessBuilder, name: &str, address: &str) -> anyhow::Result<()> {
    let mut server = TestServer::launch(command, ".:@dns {\nbind 127.0.0.1\ncustom-records\n}")?;
    let at = format!("portolan/{}", server.ports.dns);
    run(&["record", "set", name, "A", address, "--at", &at], &[])?.ensure_code(0)?;
    server.end()
}

fn start_primary(apex: &str, text: &str) -> anyhow::Result<TestServer> {
    let corefile = format!("{apex}:@dns {{\nbind 127.0.0.1\nfile db\ntransfer {{\nto *\n}}\n}}");
    TestServer::launch(portolan().file("db", text), &corefile)
}

fn ensure_loaded(server: &TestServer) -> anyhow::Result<()> {
    let status = api_get(server, "status")?;
    ensure!(status["ready"] == true, "{status}");
    // Readiness does not wait for the transfer of a secondary zone.
    let sources = api_get(server, "sources")?;
    ensure!(
        list(&sources["items"]).all(|source| source["state"] != "away"),
        "{sources}"
    );
    Ok(())
}
