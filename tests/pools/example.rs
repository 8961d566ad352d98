//! Tests the example in `deploy/pools` with real containers.

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::program;

use super::fixture::await_addresses;
use crate::docker::engine::{DockerEngine, IMAGE, SOCKET};
use crate::server::TestServer;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/pools");

/// The example's Compose services, identified by their port. They are removed on drop.
struct ExampleServices(String);

#[test]
#[ignore = "needs docker, ipv6, compose, busybox"]
fn two_services_a_dead_one_a_fallback_and_a_restart_of_all() -> anyhow::Result<()> {
    program::require(&["docker-compose"])?;
    // This imports the image of the services.
    DockerEngine::connect()?;
    let services = ExampleServices(free_port().to_string());
    services.compose("up -d one two fallback")?;
    let text = std::fs::read_to_string(format!("{DIRECTORY}/Corefile"))?;
    let text = text
        .replace(":1053", ":@dns")
        .replace("health :8080", "health 127.0.0.1:@health");
    let start = || TestServer::start_with(&text, |launch, _| launch.env("WEB_PORT", &services.0));
    let site = start()?;
    await_addresses(&site, "www", "127.0.1.1 127.0.1.2")?;

    services.compose("kill one")?;
    await_addresses(&site, "www", "127.0.1.2")?;
    services.compose("kill two")?;
    await_addresses(&site, "www", "127.0.1.3")?;

    drop(site);
    services.compose("kill fallback")?;
    let site = start()?;
    await_addresses(&site, "www", "127.0.1.1 127.0.1.2")?;
    site.await_count("all targets are down", 1)?;
    services.compose("start one two fallback")?;
    site.await_count("target is up", 3)?;
    await_addresses(&site, "www", "127.0.1.1 127.0.1.2")
}

#[test]
#[ignore = "needs kubectl"]
fn the_manifests_have_the_same_corefile() -> anyhow::Result<()> {
    program::require(&["kubectl"])?;
    let output = program::command("kubectl")
        .args(["kustomize", DIRECTORY])
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(
        text.contains("pool www.example.org") && text.contains("name: WEB_ONE"),
        "{output:?}"
    );
    Ok(())
}

impl ExampleServices {
    fn compose(&self, arguments: &str) -> anyhow::Result<()> {
        let output = program::command("docker-compose")
            .args([
                "-f",
                "compose.yml",
                "-p",
                &format!("portolan-test-pools-{}", self.0),
            ])
            .args(arguments.split(' '))
            .envs([
                ("DOCKER_HOST", SOCKET),
                ("WEB_IMAGE", IMAGE),
                ("WEB_PORT", &self.0),
            ])
            .current_dir(DIRECTORY)
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }
}

impl Drop for ExampleServices {
    fn drop(&mut self) {
        drop(self.compose("down -t 0"));
    }
}
