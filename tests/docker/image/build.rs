//! Builds the container image without a registry.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use tempfile::TempDir;

use super::super::engine::DockerEngine;
use crate::support::static_binary;

/// A locally built Portolan image that is removed on drop.
#[derive(Clone, Debug)]
pub(super) struct BuiltImage {
    name: String,
    engine: DockerEngine,
}

impl BuiltImage {
    /// Builds the Dockerfile's `prebuilt` target.
    pub(super) fn build(engine: &DockerEngine) -> anyhow::Result<Self> {
        Self::with_binary(engine, &static_binary()?, "image")
    }

    /// Builds that target with any binary. `kind` tells the images of one test apart.
    pub(super) fn with_binary(
        engine: &DockerEngine,
        binary: &Path,
        kind: &str,
    ) -> anyhow::Result<Self> {
        let _lock = lock_images()?;
        let base = import_base(engine)?;
        let context = TempDir::new()?;
        fs::create_dir(context.path().join("dist"))?;
        fs::copy(binary, context.path().join("dist/portolan"))?;
        copy_sources(
            &["Dockerfile", "NOTICE", "deploy/image", "scripts/image"],
            context.path(),
        )?;
        add_libraries(binary, context.path())?;
        let name = format!("portolan-test-{kind}:{}", std::process::id());
        let busybox = format!("BUSYBOX_IMAGE={base}");
        let certificates = format!("CERTIFICATES_IMAGE={base}");
        let directory = context.path().to_str().context("a path")?;
        engine.docker(&[
            "build",
            "--target",
            "prebuilt",
            "--tag",
            &name,
            "--build-arg",
            &busybox,
            "--build-arg",
            &certificates,
            "--label",
            "portolan.test",
            directory,
        ])?;
        Ok(Self::adopt(engine, &name))
    }

    /// Takes over the image `name`, so that it is removed on drop.
    pub(super) fn adopt(engine: &DockerEngine, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            engine: engine.clone(),
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Copies the image to another engine.
    pub(super) fn copy_to(&self, other: &DockerEngine) -> anyhow::Result<()> {
        let directory = TempDir::new()?;
        let archive = directory.path().join("image.tar");
        let archive = archive.to_str().context("a path")?;
        self.engine
            .docker(&["save", "--output", archive, &self.name])?;
        other.docker(&["load", "--input", archive]).map(drop)
    }

    /// Returns the image size in bytes.
    pub(super) fn size(&self) -> anyhow::Result<u64> {
        Ok(self.inspect("{{.Size}}")?.parse()?)
    }

    /// Returns the contents of a file in the image.
    pub(super) fn read(&self, path: &str) -> anyhow::Result<String> {
        let program = ["run", "--rm", "--entrypoint", "/bin/busybox", &self.name];
        self.engine.docker(&[&program[..], &["cat", path]].concat())
    }

    /// Returns the output of `docker image inspect --format`.
    pub(super) fn inspect(&self, format: &str) -> anyhow::Result<String> {
        let arguments = ["image", "inspect", "--format", format, &self.name];
        Ok(self.engine.docker(&arguments)?.trim().to_owned())
    }
}

impl Drop for BuiltImage {
    fn drop(&mut self) {
        let _lock = lock_images();
        drop(self.engine.docker(&["image", "rm", "--force", &self.name]));
    }
}

/// Copies files and directories of the checkout to the same paths below `directory`.
pub(super) fn copy_sources(paths: &[&str], directory: &Path) -> anyhow::Result<()> {
    let copied = program::command("cp")
        .args(["--recursive", "--parents"])
        .args(paths)
        .arg(directory)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .status()?;
    ensure!(copied.success(), "cp: {copied}");
    Ok(())
}

/// Adds the shared libraries of a debug build to a build context. A static binary has none.
fn add_libraries(binary: &Path, context: &Path) -> anyhow::Result<()> {
    let listing = String::from_utf8(program::command("ldd").arg(binary).output()?.stdout)?;
    let libraries: Vec<_> = listing
        .split_whitespace()
        .filter(|word| word.starts_with('/'))
        .collect();
    if libraries.is_empty() {
        return Ok(());
    }

    let directory = context.join("libraries");
    fs::create_dir(&directory)?;
    let copied = program::command("cp")
        .arg("--parents")
        .args(libraries)
        .arg(directory)
        .status()?;
    ensure!(copied.success(), "cp: {copied}");

    let dockerfile = context.join("Dockerfile");
    let text = fs::read_to_string(&dockerfile)?
        .replace("AS prebuilt\n", "AS prebuilt\nCOPY libraries /\n");
    Ok(fs::write(dockerfile, text)?)
}

/// Excludes other tests from building or removing an image until the result is dropped. All builds
/// share their layers, so a removal could delete those that a build is using.
pub(super) fn lock_images() -> anyhow::Result<File> {
    let file = File::open(Path::new(env!("CARGO_MANIFEST_DIR")).join("Dockerfile"))?;
    file.lock()?;
    Ok(file)
}

/// Imports a substitute for the base images, made of the machine's static busybox and CA bundle.
pub(super) fn import_base(engine: &DockerEngine) -> anyhow::Result<&'static str> {
    engine.import(BASE, |root| {
        let certificates = root.join("etc/ssl/certs");
        fs::create_dir_all(&certificates)?;
        let trusted = "/etc/ssl/certs/ca-certificates.crt";
        fs::copy(trusted, certificates.join("ca-certificates.crt")).context(trusted)?;
        Ok(())
    })?;
    Ok(BASE)
}

/// The name of the substitute base image.
const BASE: &str = "portolan-test-base:2";
