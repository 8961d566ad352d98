//! Runs etcd and kube-apiserver with generated certificates.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::kubeconfig;
use portolan_testkit::process::{ProcessBuilder, TestProcess, free_port};
use portolan_testkit::program;
use portolan_testkit::wait::eventually_within;
use serde_json::{Value, json};
use tempfile::TempDir;

/// A Kubernetes control plane with only etcd and an API server, and no controllers.
pub(super) struct ControlPlane {
    /// The API server process, or `None` while it is stopped.
    server: Option<TestProcess>,
    /// The API server's port.
    port: u16,
    etcd: EtcdCluster,
    /// The directory with the certificates and keys.
    directory: TempDir,
}

/// The administrators: one for each encoding of a private key, and one whose certificate is X.509
/// version 1, as in `MicroK8s`.
pub(super) const KEYS: [&str; 4] = ["pkcs1", "sec1", "pkcs8", "v1"];

/// A script that generates a CA and certificates for the server and the administrators.
const CERTIFICATES: &str = "set -e
openssl genrsa -traditional -out pkcs1.key 2048
openssl genrsa -out pkcs8.key 2048
for name in ca server sec1 v1; do openssl ecparam -name prime256v1 -genkey -noout -out $name.key; done
openssl req -x509 -key ca.key -subj /CN=ca -out ca.crt
for name in server pkcs1 sec1 pkcs8; do
    openssl req -x509 -CA ca.crt -CAkey ca.key -key $name.key -subj /O=system:masters/CN=$name \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1 -out $name.crt
done
v1='-config /dev/null -CA ca.crt -CAkey ca.key -key v1.key -subj /O=system:masters/CN=v1 -out v1.crt'
openssl req -x509v1 $v1 || openssl req -x509 $v1
openssl x509 -in v1.crt -text | grep -q 'Version: 1'";

impl ControlPlane {
    /// Generates certificates and starts etcd and the API server.
    pub(super) fn start() -> anyhow::Result<Self> {
        let mut plane = Self {
            server: None,
            port: free_port(),
            etcd: EtcdCluster::start(1)?,
            directory: TempDir::new()?,
        };
        plane.run(program::command("sh").args(["-c", CERTIFICATES]))?;
        fs::write(
            plane.directory.path().join("config"),
            plane.administrator("sec1"),
        )?;
        plane.resume()?;
        Ok(plane)
    }

    /// Kills the API server.
    pub(super) fn stop(&mut self) {
        self.server = None;
    }

    /// Starts the API server, and waits until it is ready.
    pub(super) fn resume(&mut self) -> anyhow::Result<()> {
        let at = self.directory.path().display();
        let port = self.port;
        let etcd = self.etcd.urls().join(",");
        let arguments = format!(
            "--etcd-servers={etcd} --bind-address=127.0.0.1 --secure-port={port} \
             --advertise-address=127.0.0.1 --endpoint-reconciler-type=none --cert-dir={at} \
             --tls-cert-file={at}/server.crt --tls-private-key-file={at}/server.key \
             --client-ca-file={at}/ca.crt --authorization-mode=RBAC \
             --service-account-issuer=https://127.0.0.1:{port} \
             --service-account-key-file={at}/server.key \
             --service-account-signing-key-file={at}/server.key \
             --service-cluster-ip-range=10.96.0.0/24"
        );
        let server = ProcessBuilder::program("kube-apiserver")?
            .args(arguments.split(' '))
            .start()?;
        eventually_within(Duration::from_mins(5), || self.kubectl("get --raw /readyz"))
            .map_err(|error| error.context(server.lines().join("\n")))?;
        self.server = Some(server);
        Ok(())
    }

    /// Returns a kubeconfig whose user has the fields in `user`.
    pub(super) fn kubeconfig(&self, user: &str) -> String {
        let at = self.directory.path().display();
        let port = self.port;
        kubeconfig(
            &format!("server: 'https://127.0.0.1:{port}', certificate-authority: {at}/ca.crt"),
            user,
        )
    }

    /// Returns a kubeconfig with a client certificate for one of the [`KEYS`].
    pub(super) fn administrator(&self, key: &str) -> String {
        let at = self.directory.path().display();
        self.kubeconfig(&format!(
            "client-certificate: {at}/{key}.crt, client-key: {at}/{key}.key"
        ))
    }

    /// Runs kubectl as an administrator and returns its stdout.
    pub(super) fn kubectl(&self, line: &str) -> anyhow::Result<String> {
        self.run(
            program::command("kubectl")
                .args(["--kubeconfig=config", "--cache-dir=cache"])
                .args(line.split(' ')),
        )
    }

    pub(super) fn create(&self, objects: &[Value]) -> anyhow::Result<()> {
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        fs::write(self.directory.path().join("list.json"), list.to_string())?;
        self.kubectl("create --validate=false -f list.json")
            .map(drop)
    }

    /// Writes the status of an object, as its controller would.
    pub(super) fn set_status(&self, object: &Value) -> anyhow::Result<()> {
        fs::write(self.directory.path().join("one.json"), object.to_string())?;
        let patch = json!({"status": object["status"]});
        self.kubectl(&format!(
            "patch -f one.json --subresource=status --type=merge -p {patch}"
        ))
        .map(drop)
    }

    /// Runs a command in the certificate directory and returns its stdout. Fails on a nonzero exit
    /// status.
    fn run(&self, command: &mut Command) -> anyhow::Result<String> {
        let output = command.current_dir(&self.directory).output()?;
        ensure!(
            output.status.success(),
            "{command:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8(output.stdout)?)
    }
}
