//! Tests that run the chart and the manifests as pods of a real kubelet.

mod cluster;

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, UdpSocket};
use std::thread;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use hickory_proto::op::Message;
use portolan_testkit::kubernetes::objects::ObjectEditExt as _;
use portolan_testkit::wait::pause;
use serde_json::json;

use self::cluster::{BIND, Cluster, await_answer, with_cluster};
use super::fixture::{A1, A2};

const GATEWAY: &str = "deploy/portolan-gateway";
const PUBLISHER: &str = "deploy/portolan-publisher";

#[test]
#[ignore = "runs a Kubernetes cluster for minutes: just test-long"]
fn the_chart_serves_and_publishes_through_upgrades_and_a_new_secret() -> anyhow::Result<()> {
    with_cluster(|mut cluster| {
        let values = json!({"publisher": {"providers": {"bind": {
            "type": "rfc2136",
            "addresses": ["bind.dns.svc.cluster.local"],
            "existingSecret": {"name": "portolan-provider", "key": "token"},
            "properties": {"owner": "home", "zone": ["example.org"]},
        }}}});
        cluster.set_ingress(A1)?;
        cluster.install(&values)?;
        let service = cluster.service_address("portolan-gateway")?;
        await_answer(&service, A1)?;
        await_answer(BIND, A1)?;
        for ttl in 1..=3 {
            ensure_no_query_is_lost(&service, || {
                cluster.install(&values.clone().with("gateway.properties.ttl", ttl))?;
                cluster.await_rollout(GATEWAY)
            })?;
        }

        cluster.replace_key()?;
        cluster.set_ingress(A2)?;
        await_answer(BIND, A2)?;
        // The server compares its files at least this often.
        pause(Duration::from_secs(30));
        cluster.await_status(PUBLISHER, "All is well. 1 name published.")?;
        let restarts = cluster.shell("kubectl get pods -o jsonpath={..restartCount}")?;
        ensure!(restarts == "0 0", "{restarts}");

        // A pod without permissions must not replace the one that works.
        ensure_no_query_is_lost(&service, || {
            cluster.install(
                &values
                    .with("rbac.create", false)
                    .with("serviceAccount.name", "dns"),
            )?;
            let rollout = cluster.shell(&format!("kubectl rollout status {GATEWAY} --timeout=80s"));
            ensure!(rollout.is_err(), "the new pod became ready");
            Ok(())
        })
    })
}

#[test]
#[ignore = "runs a Kubernetes cluster for minutes: just test-long"]
fn each_kustomization_does_its_job() -> anyhow::Result<()> {
    with_cluster(|cluster| {
        cluster.set_ingress(A1)?;
        cluster.edit("hosts", "# 192.0.2.20   nas.", &format!("{A1} app."))?;
        for file in ["kustomization.yaml", "base/kustomization.yaml"] {
            cluster.edit(file, "# newTag: VERSION", "newTag: test")?;
        }
        for (directory, kind, name) in [
            ("", "daemonset", "portolan"),
            ("base", "deploy", "portolan-gateway"),
            ("overlays/ha", "deploy", "portolan-gateway"),
        ] {
            let workload = format!("{kind}/{name}");
            cluster.shell(&format!("kubectl apply -k deploy/kubernetes/{directory}"))?;
            cluster.await_rollout(&workload)?;
            let service = cluster.service_address(name)?;
            await_answer(&service, A1)?;
            ensure_no_query_is_lost(&service, || {
                cluster.shell(&format!("kubectl rollout restart {workload}"))?;
                cluster.await_rollout(&workload)
            })?;
        }

        cluster.set_ingress("192.168.77.80")?;
        apply_publisher(&cluster, "overlays/publish")?;
        await_answer(BIND, "192.168.77.80")?;

        let corefile = "overlays/wan/Corefile";
        cluster.edit(corefile, "stun one.invalid two.invalid", "allow_private")?;
        cluster.edit(
            corefile,
            "https://three.invalid/",
            &serve_public_address(A2)?,
        )?;
        apply_publisher(&cluster, "overlays/wan")?;
        await_answer(BIND, A2)
    })
}

/// Applies an overlay with BIND as its provider.
fn apply_publisher(cluster: &Cluster, overlay: &str) -> anyhow::Result<()> {
    let provider = "rfc2136 bind.dns.svc.cluster.local {\nkey portolan";
    cluster.edit(&format!("{overlay}/Corefile"), "cloudflare {", provider)?;
    cluster.shell(&format!("kubectl apply -k deploy/kubernetes/{overlay}"))?;
    cluster.await_rollout("deploy/portolan-gateway-publish")
}

/// Starts a web service that tells `address` as the public one, and returns its URL.
fn serve_public_address(address: &'static str) -> anyhow::Result<String> {
    let listener = TcpListener::bind((BIND, 0))?;
    let url = format!("http://{}/", listener.local_addr()?);
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            // The test fails by itself if no response arrives.
            drop(stream.read(&mut [0; 1_024]));
            drop(write!(stream, "HTTP/1.0 200 OK\r\n\r\n{address}"));
        }
    });
    Ok(url)
}

/// Queries a Service while `change` runs, and fails if an answer is missing. Every second query
/// comes from the same port, which the node's connection tracking ties to one pod.
fn ensure_no_query_is_lost(
    service: &str,
    change: impl FnOnce() -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    let query = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x03app\x07example\x03org\0\0\x01\0\x01";
    let kept = UdpSocket::bind("0.0.0.0:0")?;
    thread::scope(|scope| {
        let changing = scope.spawn(change);
        let mut count = 0;
        while !changing.is_finished() {
            for (socket, port) in [
                (&kept, "the same"),
                (&UdpSocket::bind("0.0.0.0:0")?, "a new"),
            ] {
                count += 1;
                let mut buffer = [0; 512];
                socket.set_read_timeout(Some(Duration::from_secs(10)))?;
                socket.connect((service, 53))?;
                socket.send(query)?;
                let length = socket
                    .recv(&mut buffer)
                    .map_err(|error| anyhow!("query {count}, from {port} port: {error}"))?;
                let response = Message::from_vec(&buffer[..length])?;
                ensure!(response.answers.len() == 1, "{response}");
            }
            pause(Duration::from_millis(100));
        }
        ensure!(count > 0, "the change ended before the first query");
        changing
            .join()
            .map_err(|_| anyhow!("the change panicked"))?
    })
}
