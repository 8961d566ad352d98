//! Runs the Traefik recipe of the guide to encrypted DNS on a simulated machine, with a real
//! Traefik that gets its certificate from the test authority Pebble.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::program;
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::build::BuiltImage;
use super::project::write_world_readable;
use crate::cli::fixture::BINARY;
use crate::docker::engine::{DockerEngine, IMAGE};
use crate::docker::machine::SimulatedLan;

const GUIDE: &str = include_str!("../../../docs/guides/encrypted.md");

/// The compose file to which the recipe is applied. It is the one with the fewest privileges.
const COMPOSE: &str = include_str!("../../../deploy/compose/single.yml");

/// The server's name in the guide.
const NAME: &str = "dns.example.org";

/// The Traefik that a reader of the guide already has. Pebble validates the name at its port 443.
const TRAEFIK_SERVICE: &str = "
  traefik:
    image: ${BUSYBOX_IMAGE}
    container_name: traefik
    command:
      - /traefik
      - --global.checknewversion=false
      - --log.level=INFO
      - --providers.docker.exposedbydefault=false
      - --entrypoints.websecure.address=:443
      - --certificatesresolvers.letsencrypt.acme.caserver=https://${PEBBLE}:14000/dir
      - --certificatesresolvers.letsencrypt.acme.storage=/letsencrypt/acme.json
      - --certificatesresolvers.letsencrypt.acme.keytype=EC256
      - --certificatesresolvers.letsencrypt.acme.tlschallenge=true
    environment:
      LEGO_CA_CERTIFICATES: /pebble.pem
    ports: ['443:443']
    volumes:
      - ${TRAEFIK}:/traefik:ro
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - ./letsencrypt:/letsencrypt
      - ./pebble.pem:/pebble.pem:ro
";

const PEBBLE_CONFIGURATION: &str = r#"{"pebble": {
    "listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000",
    "certificate": "cert.pem", "privateKey": "key.pem", "httpPort": 80, "tlsPort": 443
}}"#;

#[test]
#[ignore = "needs Traefik: just test-long"]
fn traefik_proxies_https_and_its_certificate_serves_tls() -> anyhow::Result<()> {
    program::require(&["traefik", "pebble", "kdig", "curl"])?;
    // `just test-long` does not build the static binary.
    let image = BuiltImage::with_binary(&DockerEngine::connect()?, Path::new(BINARY), "traefik")?;
    let site = SimulatedLan::start(1)?;
    let machine = &site.machines[0];
    image.copy_to(&machine.engine())?;
    let checkout = TempDir::new()?;
    let project = checkout.path().join("deploy/compose");
    write_project(&project)?;
    let pebble = start_pebble(&site, &project)?;

    let client = site.client_address();
    let traefik = program::find("traefik")?;
    let variables = [
        ("PORTOLAN_IMAGE", image.name()),
        ("HOSTIP", machine.address()),
        ("DOCKER_GID", "0"),
        ("BUSYBOX_IMAGE", IMAGE),
        ("TRAEFIK", traefik.to_str().context("a path")?),
        ("PEBBLE", &client),
    ];
    let up = |service| machine.compose(&project, &variables, &["up", "--detach", service]);
    let logs = |container| machine.engine().docker(&["logs", container]);
    let all_logs = || {
        let [portolan, traefik] = ["portolan", "traefik"].map(|it| logs(it).unwrap_or_default());
        format!("{portolan}\n{traefik}\n{}", pebble.lines().join("\n"))
    };

    // Pebble asks Portolan for the address, and Traefik does not repeat an order that has failed.
    up("portolan")?;
    machine.await_healthy("portolan")?;
    await_answer(&site, &project, &[]).with_context(all_logs)?;
    up("traefik")?;

    // Only Traefik has port 443, and only Portolan has port 853.
    let hostname = format!("+tls-hostname={NAME}");
    for protocol in ["+https", "+tls"] {
        let options = [protocol, "+tls-ca=root.pem", &hostname];
        await_answer(&site, &project, &options).with_context(all_logs)?;
    }
    eventually(|| {
        ensure!(logs("portolan")?.contains(&format!("proxied for {client},")));
        Ok(())
    })
    .with_context(all_logs)?;
    let status = ["exec", "portolan", "busybox", "cat", "/proc/1/status"];
    let status = machine.engine().docker(&status)?;
    ensure!(status.contains("Uid:\t1000"), "{status}");
    Ok(())
}

/// Writes a Compose project as the guide describes it, for a Traefik that has never run.
fn write_project(project: &Path) -> anyhow::Result<()> {
    let write = |path: &str, text: &str| write_world_readable(project, path, text);
    // The log shows which address Portolan takes for that of the client.
    let with_log = "tls off\n log . \"proxied for {remote}, {name}\"";
    let corefile = recipe_block("corefile")?.replace("tls off", with_log);
    write("coredns/Corefile", &corefile)?;

    let user = "    user: \"1000:1000\"\n";
    ensure!(COMPOSE.contains(user), "single.yml has no {user:?}");
    write("docker-compose.yml", &COMPOSE.replace(user, ""))?;
    let lines = recipe_block("yaml")?.trim().replace('\n', "\n    ");
    let additions = format!(
        "services:\n  portolan:\n    cap_add: [SETUID, SETGID]\n    {lines}{TRAEFIK_SERVICE}"
    );
    write(
        "docker-compose.override.yml",
        &(additions + &library_volumes()?),
    )?;

    write("letsencrypt/acme.json", "")?;
    let acme = project.join("letsencrypt/acme.json");
    Ok(fs::set_permissions(acme, Permissions::from_mode(0o600))?)
}

/// Returns more volumes for [`TRAEFIK_SERVICE`]: the machine's C library and its loader.
/// conda-forge's Traefik needs the loader, although `ldd` calls it statically linked.
fn library_volumes() -> anyhow::Result<String> {
    let listing = String::from_utf8(program::command("ldd").arg("/bin/sh").output()?.stdout)?;
    Ok(listing
        .split_whitespace()
        .filter(|word| word.starts_with('/'))
        .map(|path| format!("      - {path}:{path}:ro\n"))
        .collect())
}

/// Returns the first code block in `language` of the guide's section on Traefik.
fn recipe_block(language: &str) -> anyhow::Result<&'static str> {
    let section = GUIDE.split("\n## ").find(|it| it.starts_with("Traefik\n"));
    let opening = format!("~~~ {language}\n");
    section
        .and_then(|it| it.split_once(&opening)?.1.split("~~~").next())
        .with_context(|| format!("the guide has no {language} block for Traefik"))
}

/// Starts Pebble on the client. Writes two files to `project`: `pebble.pem` verifies Pebble's own
/// endpoints, and `root.pem` the certificates that it issues.
fn start_pebble(site: &SimulatedLan, project: &Path) -> anyhow::Result<TestProcess> {
    let address = site.client_address();
    let authority = TestAuthority::new()?;
    let identity = authority.issue(&[&address], CertificateValidity::Current)?;
    write_world_readable(project, "pebble.pem", authority.pem())?;
    let resolver = format!("{}:53", site.machines[0].address());
    let pebble = ProcessBuilder::program("pebble")?
        .args(["-config", "pebble.json", "-dnsserver", &resolver])
        .file("pebble.json", PEBBLE_CONFIGURATION)
        .file("cert.pem", &identity.certificate)
        .file("key.pem", &identity.key)
        .env("PEBBLE_VA_NOSLEEP", "1")
        .env("PEBBLE_WFE_NONCEREJECT", "0");
    let pebble = site.enter(|| pebble.start())?;
    pebble.wait_for_line("ACME directory available")?;
    let url = format!("https://{address}:15000/roots/0");
    let options = ["--fail", "--noproxy", "*", "--cacert", "pebble.pem", &url];
    let root = eventually(|| run_on_client(site, project, "curl", &options))?;
    write_world_readable(project, "root.pem", &root)?;
    Ok(pebble)
}

/// Waits until kdig, with `options`, gets the machine's address for the server's name.
fn await_answer(site: &SimulatedLan, project: &Path, options: &[&str]) -> anyhow::Result<()> {
    let address = site.machines[0].address();
    let server = format!("@{address}");
    let arguments = [&[server.as_str(), "+short", NAME], options].concat();
    eventually(|| {
        let answer = run_on_client(site, project, "kdig", &arguments)?;
        ensure!(answer.trim() == address, "kdig {arguments:?}: {answer}");
        Ok(())
    })
}

/// Runs a program in `directory` on the client, and returns its stdout.
fn run_on_client(
    site: &SimulatedLan,
    directory: &Path,
    name: &str,
    arguments: &[&str],
) -> anyhow::Result<String> {
    let mut command = program::command(name);
    command.args(arguments).current_dir(directory);
    let output = site.enter(|| Ok(command.output()?))?;
    ensure!(output.status.success(), "{name} {arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}
