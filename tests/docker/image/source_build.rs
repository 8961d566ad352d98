//! Builds the Dockerfile's default target from a copy of the checkout, with Docker's classic builder.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context as _, anyhow, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::{clock, pause};
use tempfile::TempDir;

use super::super::dockerd::Dockerd;
use super::super::engine::DockerEngine;
use super::super::machine::SimulatedLan;
use super::build::{BuiltImage, copy_sources, import_base, lock_images};
use super::home::fixture::{FakeInternet, HomeHost};
use super::{MAX_IMAGE, report};
use crate::deploy::files::{import_debian, succeed};

/// The memory that the build may use, as Docker's option takes it.
const MEMORY_LIMIT: &str = "1536m";

/// A stand-in for Cargo that only says how it was called.
const FAKE_CARGO: &str =
    "#!/bin/sh\necho \"called: $1\"\nmkdir -p target/image\necho $1 >target/image/portolan\n";

/// The files of the checkout that a build reads, and some that it must ignore.
const SOURCES: [&str; 15] = [
    ".cargo",
    ".dockerignore",
    "Cargo.lock",
    "Cargo.toml",
    "Corefile.example",
    "Dockerfile",
    "NOTICE",
    "README.md",
    "benches",
    "crates",
    "deploy",
    "docs",
    "scripts",
    "src",
    "tests",
];

/// A copy of the checkout, and the engine that builds it.
struct SourceBuild {
    checkout: TempDir,
    engine: DockerEngine,
    /// The image that stands in for Rust's.
    rust: String,
}

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_rebuild_compiles_only_what_has_changed() -> anyhow::Result<()> {
    let dockerd = Dockerd::start(false)?;
    let engine = dockerd.engine();
    engine.import("fake-rust", |root| {
        for applet in ["sh", "cp", "mkdir", "nproc", "sed"] {
            symlink("busybox", root.join("bin").join(applet))?;
        }
        let cargo = root.join("bin/cargo");
        fs::write(&cargo, FAKE_CARGO)?;
        Ok(fs::set_permissions(cargo, Permissions::from_mode(0o755))?)
    })?;
    let build = SourceBuild::new(engine, "fake-rust")?;
    let calls = || {
        let output = build.run(&["--tag", "portolan"])?;
        let calls: Vec<_> = output
            .lines()
            .filter_map(|line| line.strip_prefix("called: "))
            .collect();
        anyhow::Ok(calls.join(" "))
    };
    ensure!(calls()? == "build rustc");

    for path in [
        "README.md",
        "docs/tutorial.md",
        "tests/integration.rs",
        "benches/main.rs",
        "crates/core/table/benches/lookup.rs",
        "crates/core/zone/src/dnssec/tests.rs",
        "crates/dev/testkit/src/lib.rs",
        "crates/plugins/plugin-list/tests/it/reachability.rs",
    ] {
        build.edit(path, |text| format!("{text}\n// A comment.\n"))?;
    }
    ensure!(calls()?.is_empty(), "after a change to tests and docs");
    build.upgrade()?;
    ensure!(calls()? == "rustc", "after an upgrade");

    let without_binary = ["--target", "prebuilt", "--tag", "empty"];
    build.run(&without_binary)?;
    let error = build
        .engine
        .docker(&["run", "--rm", "empty"])
        .err()
        .context("it runs")?
        .to_string();
    ensure!(error.contains("without a binary in dist/"), "{error}");
    Ok(())
}

#[test]
#[ignore = "compiles the server in a container: just test-long"]
fn the_image_builds_on_a_small_machine_and_runs_a_home_network() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let rust = import_toolchain(&engine)?;
    let build = SourceBuild::new(engine, rust.name())?;
    let mut stages = Vec::new();
    let first = build.measure("the first build", &mut stages)?;
    build.upgrade()?;
    let second = build.measure("an upgrade", &mut stages)?;
    for (output, has_dependencies) in [(first, true), (second, false)] {
        let mut dependencies = output
            .lines()
            .filter(|line| line.contains("Compiling "))
            .filter(|line| !line.contains("Compiling portolan"));
        ensure!(
            dependencies.next().is_some() == has_dependencies,
            "{output}"
        );
    }

    let image = stages.first().context("no image")?;
    ensure!(image.size()? <= MAX_IMAGE, "{} bytes", image.size()?);
    let site = SimulatedLan::start(1)?;
    let internet = FakeInternet::start(&site)?;
    let host = HomeHost::new(&site, 0, &internet)?;
    image.copy_to(&host.machine.engine())?;
    let name = image.name();
    host.shell(&format!("docker tag {name} portolan.invalid/portolan"))?;
    host.up()?;
    host.machine.await_healthy("portolan")?;
    host.command("record set nas.home.arpa A 192.0.2.7")?;
    host.await_answer("nas.home.arpa", "192.0.2.7")?;
    host.await_answer("www.example.net", &internet.address)
}

impl SourceBuild {
    fn new(engine: DockerEngine, rust: &str) -> anyhow::Result<Self> {
        let checkout = TempDir::new()?;
        copy_sources(&SOURCES, checkout.path())?;
        let rust = rust.to_owned();
        Ok(Self {
            checkout,
            engine,
            rust,
        })
    }

    /// Runs `docker build` without a network, and returns its output.
    fn run(&self, options: &[&str]) -> anyhow::Result<String> {
        let base = import_base(&self.engine)?;
        let mut command = program::command("docker");
        command
            .env("DOCKER_HOST", self.engine.host())
            .env("DOCKER_BUILDKIT", "0")
            .args(["build", "--network", "none", "--force-rm"])
            .arg(format!("--build-arg=RUST_IMAGE={}", self.rust))
            .arg(format!("--build-arg=BUSYBOX_IMAGE={base}"))
            .arg(format!("--build-arg=CERTIFICATES_IMAGE={base}"));
        let output = command.args(options).arg(self.checkout.path()).output()?;
        let [stdout, stderr] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        ensure!(output.status.success(), "{stdout}{stderr}");
        Ok(stdout.into_owned())
    }

    /// Builds within [`MEMORY_LIMIT`], reports the time and the memory, and returns the output. Puts
    /// the images of the new steps at the front of `images`, the last step first.
    fn measure(&self, title: &str, images: &mut Vec<BuiltImage>) -> anyhow::Result<String> {
        let group = format!("/portolan-build-{}", std::process::id());
        let limits = ["--memory", MEMORY_LIMIT, "--memory-swap", MEMORY_LIMIT];
        let options = [&limits[..], &["--cgroup-parent", &group]].concat();
        let lock = lock_images()?;
        let began = clock();
        let mut peak = 0;
        let output = thread::scope(|scope| {
            let build = scope.spawn(|| self.run(&options));
            while !build.is_finished() {
                peak = anonymous_bytes(&group).unwrap_or(0).max(peak);
                pause(Duration::from_millis(200));
            }
            build.join().map_err(|_| anyhow!("panicked"))?
        })?;
        drop(lock);
        let seconds = began.elapsed().as_secs();
        let peak = peak >> 20;
        report(&format!("{title}: {seconds} s, {peak} MiB at the peak"));
        ensure!(peak > 0, "the kernel reports no memory for {group}");

        // The steps before the compilation are shared with other tests.
        let (_, own) = output.split_once("AS build\n").context("no such stage")?;
        let (own, _) = own.split_once("FROM base\n").context("no last stage")?;
        let result = output.split_whitespace().last();
        let steps = own
            .lines()
            .filter_map(|line| line.strip_prefix(" ---> "))
            .filter(|step| !step.contains(' '));
        for id in steps.chain(result) {
            images.insert(0, BuiltImage::adopt(&self.engine, id));
        }
        Ok(output)
    }

    /// Changes the version and the code, but no dependency.
    fn upgrade(&self) -> anyhow::Result<()> {
        let old = format!("version = \"{}\"", env!("CARGO_PKG_VERSION"));
        let new = "version = \"99.0.0\"";
        self.edit("Cargo.toml", |text| text.replacen(&old, new, 1))?;
        self.edit("Cargo.lock", |text| {
            text.split_inclusive("\n\n")
                .map(|package| {
                    if package.contains("\nname = \"portolan") {
                        package.replace(&old, new)
                    } else {
                        package.to_owned()
                    }
                })
                .collect()
        })?;
        let code = "crates/base/proto/src/lib.rs";
        self.edit(code, |text| format!("{text}\n// A comment.\n"))
    }

    fn edit(&self, path: &str, change: impl FnOnce(&str) -> String) -> anyhow::Result<()> {
        let path = self.checkout.path().join(path);
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        Ok(fs::write(path, change(&text))?)
    }
}

/// Imports a stand-in for Rust's image: a minimal Debian with a C compiler, this machine's toolchain,
/// and the crates that this machine has downloaded.
fn import_toolchain(engine: &DockerEngine) -> anyhow::Result<BuiltImage> {
    let rustc = Path::new(env!("CARGO")).with_file_name("rustc");
    let sysroot = succeed(Command::new(rustc).args(["--print", "sysroot"]))?;
    let home = env::var("CARGO_HOME").or_else(|_| env::var("HOME").map(|it| it + "/.cargo"))?;
    let name = format!("portolan-test-rust:{}", std::process::id());
    let fill = format!(
        "cp -a '{0}/bin' '{0}/lib' \"$1/usr/local\" && mkdir -p \"$1/root/.cargo/registry\" && \
         cp -a '{home}/registry/cache' '{home}/registry/index' \"$1/root/.cargo/registry\" && \
         echo 'net.offline = true' >\"$1/root/.cargo/config.toml\"",
        sysroot.trim()
    );
    let hook = format!("--customize-hook={fill}");
    import_debian(&name, &["--include=gcc,libc6-dev", &hook])?;
    Ok(BuiltImage::adopt(engine, &name))
}

/// Returns the anonymous memory of a cgroup of either version.
fn anonymous_bytes(group: &str) -> Option<u64> {
    let read = |root: &str, key: &str| {
        let path = Path::new(&format!("{root}{group}")).join("memory.stat");
        let text = fs::read_to_string(path).ok()?;
        let value = text.lines().find_map(|line| line.strip_prefix(key))?;
        value.parse().ok()
    };
    read("/sys/fs/cgroup", "anon ").or_else(|| read("/sys/fs/cgroup/memory", "total_rss "))
}
