//! Tests of the container image, built from the Dockerfile with substitute base images and run with
//! typical Compose files.

mod blocklist;
mod build;
mod cluster;
mod home;
mod joyride;
mod limit;
mod manual;
mod project;
mod proxies;
mod proxy_files;
mod quota;
mod shipped;
mod source_build;
mod templates;
mod traefik;

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::program::require;
use portolan_testkit::wait::time_limit;

use self::build::BuiltImage;
use self::project::ImageProject;
use super::engine::DockerEngine;
use super::machine::SimulatedLan;
use super::server::HOST_IP;

/// A Compose file of a Joyride stack that relies on the image's defaults: it sets no `user`, health
/// check or Corefile.
const JOYRIDE: &str = "\
services:
  joyride:
    image: IMAGE
    container_name: PROJECT
    restart: unless-stopped
    environment:
      - HOSTIP=192.168.16.61
    ports:
      - '127.0.0.1::54/udp'
      - '127.0.0.1::54/tcp'
      - '127.0.0.1::5454'
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./hosts.d:/etc/hosts.d:ro
    cap_drop:
      - ALL
    cap_add:
      - NET_BIND_SERVICE
      - SETUID
      - SETGID
    security_opt:
      - no-new-privileges:true
    deploy:
      resources:
        limits:
          memory: 128M
";

/// A hardened Compose file: never root, and with a read-only file system.
const HARDENED: &str = "\
services:
  coredns:
    image: IMAGE
    container_name: PROJECT
    restart: unless-stopped
    user: '1000:1000'
    group_add: ['SOCKET_GROUP']
    cap_drop:
      - ALL
    cap_add:
      - NET_BIND_SERVICE
    read_only: true
    security_opt:
      - no-new-privileges:true
    ports:
      - '127.0.0.1::54/udp'
      - '127.0.0.1::54/tcp'
      - '127.0.0.1::8080'
      - '127.0.0.1::9153'
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./Corefile:/etc/coredns/Corefile:ro
    deploy:
      resources:
        limits:
          memory: 128M
    healthcheck:
      test: ['CMD', 'wget', '-q', '-O-', 'http://localhost:8080/health']
      interval: 2s
      timeout: 5s
      retries: 3
";

/// The Corefile for `HARDENED`. The upstream is a closed port, so no query leaves the container.
const HARDENED_COREFILE: &str = "\
.:54 {
    docker-cluster {
        docker_socket unix:///var/run/docker.sock
        host_ip 192.168.16.61
        label coredns.host.name
        label joyride.host.name
        ttl 60
        fallthrough
    }
    forward . 127.0.0.1:9 {
        health_check 30s
    }
    errors
    health :8080
    prometheus :9153
    cache 300
}
";

/// A Compose file with host networking, where binding port 54 requires a capability.
const HOST: &str = "\
services:
  joyride:
    image: IMAGE
    container_name: PROJECT
    network_mode: host
    environment:
      - HOSTIP=192.168.16.61
      - COREDNS_VERSION_PORT=127.86.2.1:8081
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - .:/etc/coredns:ro
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, SETUID, SETGID]
    read_only: true
    security_opt: ['no-new-privileges:true']
";

/// The Corefile for `HOST`. It binds an address that no other test uses.
const HOST_COREFILE: &str = "\
.:54 {
    bind 127.86.2.1
    docker-cluster
    health 127.86.2.1:5454
}
";

/// A Compose file for a server that forwards over TLS to a closed port.
const ENCRYPTED: &str = "\
services:
  portolan:
    image: IMAGE
    container_name: PROJECT
    user: '1000:1000'
    cap_drop: [ALL]
    read_only: true
    volumes: ['./Corefile:/etc/coredns/Corefile:ro']
";

/// The Corefile for `ENCRYPTED`. It names no CA file, so the image's CA bundle is used.
const ENCRYPTED_COREFILE: &str = "\
.:54 {
    forward . tls://127.0.0.1:9 {
        tls_servername dns.example.org
    }
    health :5454
}
";

/// A hosts file like the one in Joyride's image.
const HOSTS: &str = "\
10.99.99.1 static-host.example.com
10.99.99.2 nas.example.com nas-alias
10.99.99.3 multi-alias.example.com alias1 alias2
";

/// The maximum image size, in bytes.
const MAX_IMAGE: u64 = 56_000_000;

/// The maximum resident memory of a server with a few names, in KiB.
const MAX_RESIDENT: u64 = 50 * 1024;

/// The time to wait before concluding that a query was dropped.
const SILENCE: Duration = Duration::from_millis(700);

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn timing_image_defaults_behave_like_joyride() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let prefix = format!("image-{}", std::process::id());
    let name = |label: &str| format!("{label}.{prefix}.example.com");
    let three = format!("{}, {},{}", name("one"), name("two"), name("three"));
    let _new = engine.run_labelled(&[("coredns.host.name", &name("new"))])?;
    let _old = engine.run_labelled(&[("joyride.host.name", &three)])?;
    let files = [("hosts.d/hosts", HOSTS)];
    let project = ImageProject::up(&engine, &image, JOYRIDE, &files)?;

    let healthy = project.await_healthy()?;
    ensure!(
        healthy < time_limit(Duration::from_secs(10)),
        "healthy after {healthy:?}"
    );
    for label in ["new", "one", "two", "three"] {
        project.await_addresses(&name(label), &[&HOST_IP.to_string()])?;
    }
    for (name, address) in [
        ("static-host.example.com", "10.99.99.1"),
        ("nas.example.com", "10.99.99.2"),
        ("nas-alias", "10.99.99.2"),
        ("multi-alias.example.com", "10.99.99.3"),
        ("alias1", "10.99.99.3"),
        ("alias2", "10.99.99.3"),
    ] {
        project.await_addresses(name, &[address])?;
    }
    let unknown = Query::new(&name("unknown"), RecordType::A).encode()?;
    for client in [project.udp()?, project.tcp()?] {
        let answer = client.timeout(SILENCE).exchange(&unknown)?;
        ensure!(answer.is_none(), "{answer:02x?}");
    }
    // These are the requests that OnRamp sends, with the responses that Joyride gives.
    let health = project.exec(&["wget", "-q", "-O-", "http://localhost:5454/health"])?;
    ensure!(health == "OK", "{health}");
    let version = project.exec(&["wget", "-q", "-O-", "http://localhost:8081/version"])?;
    ensure!(version.contains("\"git_commit\":\""), "{version}");

    let started = project.start_time()?;
    let resident = project.resident_kib()?;
    report(&format!(
        "image {} octets; banner {started:?} after the container's start; {resident} KiB resident",
        image.size()?
    ));
    ensure!(resident < MAX_RESIDENT, "{resident} KiB resident");
    project.ensure_unprivileged()?;
    project.stop()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn timing_hardened_compose_file_runs_read_only_and_unprivileged() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let name = format!("brief.image-{}.example.com", std::process::id());
    let _app = engine.run_labelled(&[("joyride.host.name", &name)])?;
    let group = fs::metadata("/var/run/docker.sock")?.gid().to_string();
    let compose = HARDENED.replace("SOCKET_GROUP", &group);
    let project = ImageProject::up(
        &engine,
        &image,
        &compose,
        &[("Corefile", HARDENED_COREFILE)],
    )?;

    let healthy = project.await_healthy()?;
    ensure!(
        healthy < time_limit(Duration::from_secs(10)),
        "healthy after {healthy:?}"
    );
    project.await_addresses(&name, &[&HOST_IP.to_string()])?;
    for client in [project.udp()?, project.tcp()?] {
        let response = client.query("www.example.org", RecordType::A)?;
        let code = response.metadata.response_code;
        ensure!(code == ResponseCode::ServFail, "{response:?}");
    }
    let output = project.logs()?;
    ensure!(!output.contains("no longer root"), "{output}");
    project.ensure_unprivileged()?;
    project.stop()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn timing_in_the_network_of_the_host_a_reload_opens_another_low_port() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let name = format!("host.image-{}.example.com", std::process::id());
    let _app = engine.run_labelled(&[("joyride.host.name", &name)])?;
    let files = [("Corefile", HOST_COREFILE)];
    let project = ImageProject::up(&engine, &image, HOST, &files)?.at("127.86.2.1:54")?;

    let healthy = project.await_healthy()?;
    ensure!(
        healthy < time_limit(Duration::from_secs(10)),
        "healthy after {healthy:?}"
    );
    project.await_addresses(&name, &[&HOST_IP.to_string()])?;
    project.ensure_unprivileged()?;

    let both = HOST_COREFILE.to_owned() + &HOST_COREFILE.replace(".:54", ".:55");
    project.write("Corefile", &both)?;
    project.docker(&["kill", "--signal", "USR1", project.name()])?;
    let project = project.at("127.86.2.1:55")?;
    project.await_addresses(&name, &[&HOST_IP.to_string()])?;
    project.stop()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn tls_upstreams_use_the_ca_bundle_of_the_image() -> anyhow::Result<()> {
    let (engine, image) = ready()?;
    let files = [("Corefile", ENCRYPTED_COREFILE)];
    let project = ImageProject::up(&engine, &image, ENCRYPTED, &files)?;
    project.await_healthy()?;
    let bundle = "/etc/ssl/certs/ca-certificates.crt";
    let count = ["busybox", "grep", "-c", "BEGIN CERTIFICATE", bundle];
    let count: usize = project.exec(&count)?.trim().parse()?;
    ensure!(count > 50, "{count} authorities");
    // Without the CA bundle the server refuses to start.
    let without = "SSL_CERT_FILE=/nonexistent exec portolan -conf /etc/coredns/Corefile";
    let refused = project
        .exec(&["sh", "-c", without])
        .err()
        .context("it started")?
        .to_string();
    ensure!(refused.contains("/nonexistent"), "{refused}");
    project.stop()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn image_is_small_and_has_oci_labels() -> anyhow::Result<()> {
    let (_engine, image) = ready()?;
    let size = image.size()?;
    ensure!(size <= MAX_IMAGE, "{size} octets");
    for label in ["title", "licenses", "version", "revision", "created"] {
        let format = format!("{{{{index .Config.Labels \"org.opencontainers.image.{label}\"}}}}");
        let value = image.inspect(&format)?;
        ensure!(
            !value.is_empty() && value != "<no value>",
            "{label}: {value}"
        );
    }
    let check = image.inspect("{{json .Config.Healthcheck.Test}}")?;
    ensure!(check.contains("portolan"), "{check}");
    let notice = image.read("/usr/share/doc/portolan/NOTICE")?;
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("NOTICE");
    ensure!(
        notice.trim_end() == fs::read_to_string(shipped)?.trim_end(),
        "{notice}"
    );
    Ok(())
}

/// Returns the machine's engine and the built image.
fn ready() -> anyhow::Result<(DockerEngine, BuiltImage)> {
    require(&["docker-compose"])?;
    let engine = DockerEngine::connect()?;
    let image = BuiltImage::build(&engine)?;
    Ok((engine, image))
}

/// Starts `count` simulated machines and loads the image on each.
fn machines(count: usize) -> anyhow::Result<(SimulatedLan, BuiltImage)> {
    let (_engine, image) = ready()?;
    let site = SimulatedLan::start(count)?;
    for machine in &site.machines {
        image.copy_to(&machine.engine())?;
    }
    Ok((site, image))
}

/// Prints measurements, which are visible with `--no-capture`.
fn report(measurements: &str) {
    eprintln!("{measurements}");
}
