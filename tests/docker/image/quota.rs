//! Tests of the image under a CPU quota.

use std::fs;

use anyhow::ensure;
use portolan_testkit::process::free_port;

use super::project::ImageProject;
use super::ready;

/// A Compose file with host networking and a CPU quota (not a cpuset).
const COMPOSE: &str = "\
services:
  portolan:
    image: IMAGE
    container_name: PROJECT
    network_mode: host
    cpus: QUOTA
    environment:
      - COREDNS_VERSION_PORT=127.86.4.1:8081
    volumes:
      - .:/etc/coredns:ro
    healthcheck:
      disable: true
";

const COREFILE: &str = "\
.:PORT {
    bind 127.86.4.1
    hosts {
        192.0.2.7 local.test
    }
}
";

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_quota_of_cores_decides_the_number_of_sockets() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let cores = std::thread::available_parallelism()?.get();
    // The quota is rounded down, but to at least one core.
    for (quota, expected) in [("0.5", 1), ("1", 1), ("1.9", 1), ("2", 2)] {
        if expected > cores {
            continue;
        }
        let port = free_port();
        let corefile = COREFILE.replace("PORT", &port.to_string());
        let compose = COMPOSE.replace("QUOTA", quota);
        let project = ImageProject::up(&engine, &image, &compose, &[("Corefile", &corefile)])?
            .at(&format!("127.86.4.1:{port}"))?;
        project.await_addresses("local.test", &["192.0.2.7"])?;
        let readers = readers(&project)?;
        ensure!(
            readers == expected,
            "{quota} of {cores} cores: {readers} threads read sockets"
        );
        project.stop()?;
    }
    Ok(())
}

/// Counts the threads that read UDP sockets.
fn readers(project: &ImageProject) -> anyhow::Result<usize> {
    let pid = project.inspect("{{.State.Pid}}")?;
    let mut readers = 0;
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // A thread may exit in the meantime; it is not counted.
        let name = fs::read_to_string(thread?.path().join("comm")).unwrap_or_default();
        readers += usize::from(name.starts_with("udp"));
    }
    Ok(readers)
}
