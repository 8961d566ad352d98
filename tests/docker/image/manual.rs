//! Tests of the image's health check, with every configuration of the manual. No container has a
//! route out or a Docker socket, so the upstreams and engines of the examples are unreachable.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fs, thread};

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::program;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::wait::eventually;
use serde_json::json;
use tempfile::TempDir;

use super::build::BuiltImage;
use super::project::write_world_readable;
use crate::cli::check::examples;
use crate::deploy::files::files_below;
use crate::docker::engine::{DockerEngine, test_label};
use crate::dynupdate::fixture::{key_file, key_statement};

/// The number of examples that run at the same time.
const PARALLEL_EXAMPLES: usize = 4;

const NO_NETWORK: &str = "--network=none";

/// A Corefile without `health`, on a port that the image's own Corefile does not use.
const OTHER_COREFILE: &str = ".:1053 {\n whoami\n}\n";

/// The same configuration in TOML.
const OTHER_TOML: &str = "[[server]]\nzones = [\".\"]\nport = 1053\nwhoami = true\n";

/// A zone file that is valid for any origin.
const ZONE: &str = "\
@ 60 IN SOA ns admin 1 7200 900 86400 60
@ 60 IN NS ns
ns 60 IN A 192.0.2.53
";

/// The path of a file in a container, and its contents.
type MountedFile = (&'static str, String);

/// A configuration from the manual.
struct Example {
    page: String,
    is_toml: bool,
    text: String,
}

/// A container of the image that is removed on drop.
struct ServerContainer<'a> {
    engine: &'a DockerEngine,
    name: String,
    _files: TempDir,
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn the_image_is_healthy_with_every_example_of_the_manual() -> anyhow::Result<()> {
    let (engine, image) = super::ready()?;
    let examples = manual_examples()?;
    let files = example_files()?;
    let for_containers = examples
        .iter()
        .filter(|example| example.text.contains("docker-cluster"))
        .count();
    ensure!(for_containers >= 30, "only {for_containers} were found");
    let run_all = |share: &[Example]| {
        share.iter().try_for_each(|example| {
            run_example(&engine, &image, example, &files)
                .with_context(|| format!("{}:\n{}", example.page, example.text))
        })
    };
    thread::scope(|scope| {
        let workers: Vec<_> = examples
            .chunks(examples.len().div_ceil(PARALLEL_EXAMPLES))
            .map(|share| scope.spawn(move || run_all(share)))
            .collect();
        workers
            .into_iter()
            .try_for_each(|worker| worker.join().map_err(|_| anyhow!("panicked"))?)
    })
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_corefile_at_another_path_and_on_another_port_is_healthy() -> anyhow::Result<()> {
    let (engine, image) = super::ready()?;
    let server = start_on_other_port(&engine, &image, NO_NETWORK)?;
    server.await_healthy()?;
    server.await_log("listening on port 1053")
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_configuration_in_toml_is_healthy() -> anyhow::Result<()> {
    let (engine, image) = super::ready()?;
    let path = "/config/portolan.toml";
    let files = [(path, OTHER_TOML.to_owned())];
    let arguments = ["--config", path];
    let server = ServerContainer::start(&engine, &image, &[NO_NETWORK], &files, &arguments)?;
    server.await_healthy()?;
    server.await_log("listening on port 1053")
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_stopped_server_is_unhealthy_until_it_continues() -> anyhow::Result<()> {
    let (engine, image) = super::ready()?;
    let server = ServerContainer::start(&engine, &image, &[NO_NETWORK], &[], &[])?;
    server.await_healthy()?;
    server.signal("STOP")?;
    server.await_unhealthy()?;
    server.signal("CONT")?;
    server.await_healthy()
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn containers_that_share_a_network_each_check_their_own_server() -> anyhow::Result<()> {
    let (engine, image) = super::ready()?;
    let first = ServerContainer::start(&engine, &image, &[NO_NETWORK], &[], &[])?;
    // The second container still has the image's Corefile, whose port belongs to the first.
    let network = format!("--network=container:{}", first.name);
    let second = start_on_other_port(&engine, &image, &network)?;
    first.await_log("listening on port 54")?;
    second.await_log("listening on port 1053")?;
    for (stopped, running) in [(&first, &second), (&second, &first)] {
        stopped.await_healthy()?;
        running.await_healthy()?;
        stopped.signal("STOP")?;
        stopped.await_unhealthy()?;
        running.await_healthy()?;
        stopped.signal("CONT")?;
    }
    Ok(())
}

/// Starts the image with an example, and waits until it is healthy.
fn run_example(
    engine: &DockerEngine,
    image: &BuiltImage,
    example: &Example,
    files: &[MountedFile],
) -> anyhow::Result<()> {
    let (path, arguments): (_, &[&str]) = if example.is_toml {
        ("/etc/coredns/portolan.toml", &["--config", "portolan.toml"])
    } else {
        ("/etc/coredns/Corefile", &[])
    };
    let files = [files, &[(path, example.text.clone())]].concat();
    let mut options = vec![
        NO_NETWORK,
        "--env=HOSTIP=192.0.2.10",
        "--tmpfs=/var/log/portolan",
    ];
    if example.text.contains("k8s_gateway") {
        options.push("--env=KUBERNETES_SERVICE_HOST=127.0.0.1");
        options.push("--env=KUBERNETES_SERVICE_PORT=6443");
    }
    ServerContainer::start(engine, image, &options, &files, arguments)?.await_healthy()
}

/// Starts the image with `-conf` and [`OTHER_COREFILE`].
fn start_on_other_port<'a>(
    engine: &'a DockerEngine,
    image: &BuiltImage,
    network: &str,
) -> anyhow::Result<ServerContainer<'a>> {
    let path = "/config/dns.conf";
    let files = [(path, OTHER_COREFILE.to_owned())];
    ServerContainer::start(engine, image, &[network], &files, &["-conf", path])
}

fn manual_examples() -> anyhow::Result<Vec<Example>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pages = files_below(&root.join("docs"))?;
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.push(root.join("README.md"));
    let mut found = Vec::new();
    for page in pages {
        for (language, text) in examples(&fs::read_to_string(&page)?) {
            found.push(Example {
                page: page.display().to_string(),
                is_toml: language == "toml",
                text,
            });
        }
    }
    Ok(found)
}

/// Returns the keys, certificates and zones that the examples refer to. If a new example cannot
/// start without a file, add it here.
fn example_files() -> anyhow::Result<Vec<MountedFile>> {
    let authority = TestAuthority::new()?;
    let identity = authority.issue(&["dns.example.org"], CertificateValidity::Current)?;
    let certificate = identity.certificate;
    let key = identity.key;
    let stored =
        json!({"certificate": STANDARD.encode(&certificate), "key": STANDARD.encode(&key)});
    let acme = json!({"letsencrypt": {"Certificates": [stored]}});
    let (public_key, private_key) = dnssec_key("home.example.org")?;
    Ok(vec![
        ("/certs/fullchain.pem", certificate.clone()),
        ("/certs/privkey.pem", key.clone()),
        ("/etc/coredns/attic.token", FakeProxmox::TOKEN.to_owned()),
        ("/etc/coredns/db.example.org", ZONE.to_owned()),
        ("/etc/coredns/db.override", ZONE.to_owned()),
        ("/etc/coredns/dns.key", key.clone()),
        ("/etc/coredns/dns.pem", certificate.clone()),
        ("/etc/coredns/etcd-ca.pem", authority.pem().to_owned()),
        ("/etc/coredns/etcd.key", key),
        ("/etc/coredns/etcd.pem", certificate),
        ("/etc/coredns/keys.conf", key_file()),
        ("/etc/coredns/lab.token", FakeProxmox::TOKEN.to_owned()),
        ("/etc/coredns/portolan.key", key_statement("xfr")),
        ("/etc/coredns/token", "example".to_owned()),
        ("/etc/coredns/xfr.keys", key_statement("xfr")),
        ("/etc/coredns/zones/example.org.zone", ZONE.to_owned()),
        (
            "/etc/portolan/keys/Khome.example.org.+013+01582.key",
            public_key,
        ),
        (
            "/etc/portolan/keys/Khome.example.org.+013+01582.private",
            private_key,
        ),
        ("/etc/portolan/zones/db.example.org", ZONE.to_owned()),
        ("/traefik/acme.json", acme.to_string()),
        (
            "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt",
            authority.pem().to_owned(),
        ),
        (
            "/var/run/secrets/kubernetes.io/serviceaccount/token",
            "example".to_owned(),
        ),
    ])
}

/// Generates a key for `zone`, and returns the contents of its public and its private file.
fn dnssec_key(zone: &str) -> anyhow::Result<(String, String)> {
    program::require(&["dnssec-keygen"])?;
    let directory = TempDir::new()?;
    let output = program::command("dnssec-keygen")
        .args(["-q", "-a", "ECDSAP256SHA256", "-f", "KSK", zone])
        .current_dir(directory.path())
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    let name = String::from_utf8(output.stdout)?;
    let read = |extension: &str| {
        fs::read_to_string(
            directory
                .path()
                .join(format!("{}.{extension}", name.trim())),
        )
    };
    Ok((read("key")?, read("private")?))
}

impl<'a> ServerContainer<'a> {
    /// Runs the image with the `options` of `docker run` and the `arguments` of Portolan. The
    /// health check is the image's own, at a shorter interval.
    fn start(
        engine: &'a DockerEngine,
        image: &BuiltImage,
        options: &[&str],
        files: &[MountedFile],
        arguments: &[&str],
    ) -> anyhow::Result<Self> {
        static NEXT_NUMBER: AtomicU32 = AtomicU32::new(1);
        let directory = TempDir::new()?;
        let mut volumes = Vec::new();
        for (path, text) in files {
            write_world_readable(directory.path(), path.trim_start_matches('/'), text)?;
            let root = directory.path().display();
            volumes.push(format!("--volume={root}{path}:{path}:ro"));
        }
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let container = Self {
            engine,
            name: format!("portolan-manual-{}-{number}", std::process::id()),
            _files: directory,
        };
        let label = test_label();
        let mut command = vec!["run", "--detach", "--name", &container.name];
        command.extend(["--label", &label]);
        // During the start period, Docker 25 and later use another interval, of five seconds.
        command.extend(["--health-interval=500ms", "--health-start-period=1ms"]);
        command.extend(volumes.iter().map(String::as_str));
        command.extend(options);
        command.push(image.name());
        command.extend(arguments);
        engine.docker(&command)?;
        Ok(container)
    }

    /// Waits until the container is healthy and its last check has passed.
    fn await_healthy(&self) -> anyhow::Result<()> {
        self.await_state("and (eq .Health.Status \"healthy\") (eq .Health.FailingStreak 0)")
    }

    fn await_unhealthy(&self) -> anyhow::Result<()> {
        self.await_state("eq .Health.Status \"unhealthy\"")
    }

    /// Waits until `condition`, a Go template, holds for the container's state. Fails at once if
    /// the server exits, which Docker also reports as unhealthy.
    fn await_state(&self, condition: &str) -> anyhow::Result<()> {
        let format = ["{{with .State}}{{.Status}} {{", condition, "}}{{end}}"].concat();
        let mut state = Ok(String::new());
        eventually(|| {
            state = self.inspect(&format);
            !matches!(state.as_deref(), Ok("running false"))
        });
        ensure!(
            state? == "running true",
            "expected {condition}, found {}\n{}",
            self.inspect("{{json .State}}")?,
            self.logs()?
        );
        Ok(())
    }

    fn await_log(&self, text: &str) -> anyhow::Result<()> {
        eventually(|| {
            let logs = self.logs()?;
            ensure!(logs.contains(text), "no {text:?} in:\n{logs}");
            Ok(())
        })
    }

    fn signal(&self, signal: &str) -> anyhow::Result<()> {
        let arguments = ["kill", "--signal", signal, &self.name];
        self.engine.docker(&arguments).map(drop)
    }

    fn inspect(&self, format: &str) -> anyhow::Result<String> {
        let arguments = ["container", "inspect", "--format", format, &self.name];
        self.engine.docker(&arguments)
    }

    /// Returns the container's stdout and stderr.
    fn logs(&self) -> anyhow::Result<String> {
        let output = program::command("docker")
            .env("DOCKER_HOST", self.engine.host())
            .args(["logs", &self.name])
            .output()?;
        Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
    }
}

impl Drop for ServerContainer<'_> {
    fn drop(&mut self) {
        drop(self.engine.docker(&["rm", "--force", &self.name]));
    }
}
