//! A real one-node cluster from `scripts/with-cluster`, with a BIND beside it.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::kubernetes::objects::ingress;
use portolan_testkit::program;
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::wait::eventually_within;
use serde_json::{Value, json};

/// The address of BIND. It is also the cluster's DNS, in which it is `bind.dns.svc.cluster.local`.
pub(super) const BIND: &str = "10.96.0.10";

/// The time that a pod gets to start and to do its work.
const POD_TIMEOUT: Duration = Duration::from_mins(3);

/// A running cluster with the namespaces `prod` and `portolan`.
pub(super) struct Cluster {
    /// The working directory of commands, which has a copy of `deploy`.
    directory: PathBuf,
    bind: Option<OutsideServer>,
}

/// Runs the calling test again in the namespaces of a new cluster, where this function calls `test`.
pub(super) fn with_cluster(test: impl FnOnce(Cluster) -> anyhow::Result<()>) -> anyhow::Result<()> {
    if std::env::var_os("CLUSTER_GROUP").is_some() {
        return test(Cluster::prepare()?);
    }
    program::require_root()?;
    program::require(&["kubelet", "containerd", "helm"])?;
    let status = program::command(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/with-cluster"))
        .arg(env!("CARGO_BIN_EXE_portolan"))
        .arg(std::env::current_exe()?)
        .args(["--ignored", "--nocapture", "--exact"])
        .arg(
            std::thread::current()
                .name()
                .context("the test has no name")?,
        )
        .status()?;
    ensure!(status.success(), "the test failed in the cluster: {status}");
    Ok(())
}

impl Cluster {
    fn prepare() -> anyhow::Result<Self> {
        let mut cluster = Self {
            directory: std::env::var("CLUSTER")?.into(),
            bind: None,
        };
        cluster.shell(concat!("cp -r '", env!("CARGO_MANIFEST_DIR"), "/deploy' ."))?;
        cluster.shell(&format!("ip address add {BIND}/32 dev lo"))?;
        cluster.shell("kubectl create namespace prod && kubectl create namespace portolan")?;
        cluster.shell("kubectl config set-context --current --namespace portolan")?;
        cluster.replace_key()?;
        Ok(cluster)
    }

    /// Starts BIND with an empty `example.org` and a new key, and puts the key into the Secret.
    pub(super) fn replace_key(&mut self) -> anyhow::Result<()> {
        let key = self.shell("tsig-keygen portolan | tee token")?;
        self.shell(
            "kubectl create secret generic portolan-provider --from-file=token \
             --dry-run=client -o yaml | kubectl apply -f -",
        )?;
        let zone = format!("$TTL 60\n@ SOA ns admin 1 60 60 600 1\n@ NS ns\nns A {BIND}\n");
        self.bind = None;
        let bind = servers::bind()
            .at(SocketAddr::new(BIND.parse()?, 53))
            .config(&key)
            .config(
                r#"zone "example.org" { type primary; file "public.db";
                   allow-transfer { key portolan; }; allow-update { key portolan; }; };
                   zone "cluster.local" { type primary; file "cluster.db"; };"#,
            )
            .file("public.db", &zone)
            .file("cluster.db", &format!("{zone}bind.dns.svc A {BIND}\n"));
        self.bind = Some(bind.start()?);
        Ok(())
    }

    /// Runs a command line, and returns its standard output.
    pub(super) fn shell(&self, line: &str) -> anyhow::Result<String> {
        let output = program::command("sh")
            .args(["-ec", line])
            .current_dir(&self.directory)
            .output()?;
        ensure!(output.status.success(), "{line}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Replaces `old`, which must be there, in a file of `deploy/kubernetes`.
    pub(super) fn edit(&self, file: &str, old: &str, new: &str) -> anyhow::Result<()> {
        let path = self.directory.join("deploy/kubernetes").join(file);
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(old), "{file} lacks {old:?}");
        Ok(fs::write(path, text.replace(old, new))?)
    }

    /// Installs or upgrades the chart.
    pub(super) fn install(&self, values: &Value) -> anyhow::Result<()> {
        fs::write(self.directory.join("values.json"), values.to_string())?;
        self.shell(
            "helm upgrade --install portolan deploy/helm/portolan --values values.json \
             --set 'image.repository=portolan.invalid/portolan,image.tag=test,zones={example.org}'",
        )
        .map(drop)
    }

    /// Gives the Ingress of `app.example.org` an address, as its controller would.
    pub(super) fn set_ingress(&self, address: &str) -> anyhow::Result<()> {
        let object = ingress("app", "app.example.org", address);
        fs::write(self.directory.join("ingress.json"), object.to_string())?;
        let patch = json!({"status": object["status"]});
        self.shell("kubectl apply -f ingress.json")?;
        self.shell(&format!(
            "kubectl patch -f ingress.json --subresource=status --type=merge -p '{patch}'"
        ))
        .map(drop)
    }

    pub(super) fn service_address(&self, name: &str) -> anyhow::Result<String> {
        self.shell(&format!(
            "kubectl get service {name} -o jsonpath={{.spec.clusterIP}}"
        ))
    }

    /// Waits until the new pods of a workload are ready, and the old ones are gone.
    pub(super) fn await_rollout(&self, workload: &str) -> anyhow::Result<()> {
        self.shell(&format!("kubectl rollout status {workload} --timeout=3m"))?;
        eventually_within(POD_TIMEOUT, || {
            let ending = self.shell("kubectl get pods -o jsonpath={..deletionTimestamp}")?;
            ensure!(ending.is_empty(), "old pods are left");
            Ok(())
        })
    }

    /// Waits until the output of `portolan status` in a pod of the workload contains `text`.
    pub(super) fn await_status(&self, workload: &str, text: &str) -> anyhow::Result<()> {
        eventually_within(POD_TIMEOUT, || {
            let status = self.shell(&format!("kubectl exec {workload} -- portolan status"))?;
            ensure!(status.contains(text), "{status}");
            Ok(())
        })
    }
}

/// Waits until `server`, in the cluster's network, answers `app.example.org` with `address` over UDP and TCP.
pub(super) fn await_answer(server: &str, address: &str) -> anyhow::Result<()> {
    eventually_within(POD_TIMEOUT, || {
        for transport in ["+notcp", "+tcp"] {
            let output = program::command("dig")
                .args([
                    &format!("@{server}"),
                    "+short",
                    "+tries=1",
                    transport,
                    "app.example.org",
                ])
                .output()?;
            ensure!(
                output.stdout.trim_ascii() == address.as_bytes(),
                "{output:?}"
            );
        }
        Ok(())
    })
}
