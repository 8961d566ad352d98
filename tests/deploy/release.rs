//! Tests of the release scripts that need no static binary.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::{self, require, require_docker, require_root};
use tempfile::TempDir;

use super::files::{deploy, files_below, succeed};
use crate::cli::fixture::BINARY;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const IMAGE: &str = "registry.example.org:5000/team/dns";
const URL: &str = "https://git.example.org/Team/DNS";

#[test]
#[ignore = "needs clone, git, helm"]
fn a_release_fills_its_names_into_the_deployment_files_and_the_chart() -> anyhow::Result<()> {
    require(&["helm"])?;
    let directory = TempDir::new()?;
    succeed(&mut deploy_files(IMAGE, URL, directory.path()))?;
    let name = format!("portolan-{VERSION}-deploy");
    let run = |line: &str| {
        let mut shell = program::command("sh");
        succeed(shell.args(["-ec", line]).current_dir(&directory))
    };
    run(&format!("tar xf {name}.tar.gz"))?;

    let root = directory.path().join(name).join("deploy");
    for file in files_below(&root)? {
        let text = fs::read_to_string(&file)?;
        for left in ["portolan.invalid", "build: ../.."] {
            ensure!(!text.contains(left), "{left} in {}", file.display());
        }
    }
    let tagged = format!("{IMAGE}:{VERSION}");
    let chart_values = format!(
        "registry: registry.example.org:5000\n  repository: team/dns\n  tag: \"{VERSION}\""
    );
    for (file, expected) in [
        ("compose/host.yml", format!("${{PORTOLAN_IMAGE:-{tagged}}}")),
        ("kubernetes/base/deployment.yaml", format!(" {tagged}\n")),
        ("kubernetes/base/kustomization.yaml", format!(" {IMAGE}\n")),
        ("kubernetes/helm/values.yaml", chart_values),
        ("templates/unraid.xml", format!(">{URL}/issues<")),
        (
            "templates/home-assistant/config.yaml",
            format!("version: \"{VERSION}\""),
        ),
    ] {
        let text = fs::read_to_string(root.join(file))?;
        ensure!(text.contains(&expected), "no {expected} in {file}");
    }
    let objects = run(&format!(
        "helm template portolan-{VERSION}.tgz --kube-version 1.33.0 --set 'zones={{example.org}}'"
    ))?;
    ensure!(objects.contains(&tagged), "{objects}");
    Ok(())
}

#[test]
fn a_release_refuses_an_ambiguous_or_malformed_name() -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    for (image, url, variable) in [
        ("portolan", URL, "PORTOLAN_IMAGE_NAME"),
        ("team/portolan", URL, "PORTOLAN_IMAGE_NAME"),
        ("example.org/Team/dns", URL, "PORTOLAN_IMAGE_NAME"),
        ("example.org/dns:1", URL, "PORTOLAN_IMAGE_NAME"),
        (IMAGE, "https://example.org/a|b", "PORTOLAN_URL"),
    ] {
        let error = failure(&mut deploy_files(image, url, directory.path()))?;
        ensure!(error.contains(&format!("{variable} must be")), "{error}");
    }
    ensure!(files_below(directory.path())?.is_empty());
    Ok(())
}

#[test]
fn the_workflows_take_their_names_from_where_they_run() -> anyhow::Result<()> {
    for (server, registry) in [
        ("https://github.com", "ghcr.io"),
        ("https://git.example.org", "containers.git.example.org"),
    ] {
        let names = succeed(
            script(".github/names")
                .env("GITHUB_SERVER_URL", server)
                .env("GITHUB_REPOSITORY", "Team/DNS"),
        )?;
        let expected = format!(
            "PORTOLAN_REGISTRY={registry}\nPORTOLAN_IMAGE_NAME={registry}/team/dns\n\
             PORTOLAN_URL={server}/Team/DNS\n"
        );
        ensure!(names == expected, "{names}");
    }
    Ok(())
}

#[test]
fn release_notes_need_a_tag_and_a_changelog_section_for_the_version() -> anyhow::Result<()> {
    let checkout = TempDir::new()?;
    let mut copy = program::command("cp");
    succeed(
        copy.arg("-r")
            .arg(deploy("../scripts"))
            .arg(checkout.path()),
    )?;
    let notes = |version: &str, tag: &str| -> anyhow::Result<Command> {
        let manifest = format!("version = \"{version}\"\n");
        fs::write(checkout.path().join("Cargo.toml"), manifest)?;
        let mut command = Command::new(checkout.path().join("scripts/release-notes"));
        command.arg(tag).env("PORTOLAN_URL", URL);
        Ok(command)
    };
    let changelog = "## 1.1.0\n### New\n- A [page](docs/a.md#b).\n## 1.0.0\n- Old.\n";
    fs::write(checkout.path().join("CHANGELOG.md"), changelog)?;

    let text = succeed(&mut notes("1.1.0", "v1.1.0")?)?;
    let expected = format!("### New\n- A [page]({URL}/blob/v1.1.0/docs/a.md#b).\n");
    ensure!(text == expected, "{text}");
    let error = failure(&mut notes("1.1.0", "v1.0.0")?)?;
    ensure!(error.contains("the tag must be v1.1.0"), "{error}");
    let error = failure(&mut notes("1.2.0", "v1.2.0")?)?;
    ensure!(error.contains("no section '## 1.2.0'"), "{error}");
    Ok(())
}

#[test]
#[ignore = "needs docker, namespaces, busybox, dig, dnsmasq, ip"]
fn the_smoke_test_passes_the_server_and_fails_a_command_that_exits() -> anyhow::Result<()> {
    require_root()?;
    require(&["dig", "dnsmasq", "busybox", "ip", "unshare"])?;
    require_docker()?;
    let output = succeed(script("scripts/smoke-test").arg(BINARY))?;
    ensure!(output.contains("label becomes a name"), "{output}");
    let error = failure(script("scripts/smoke-test").args([BINARY, "version"]))?;
    ensure!(error.contains("the server exited before"), "{error}");
    Ok(())
}

/// Returns a command for a script, given its path from the root of the checkout.
fn script(path: &str) -> Command {
    program::command(&format!("{}/{path}", env!("CARGO_MANIFEST_DIR")))
}

fn deploy_files(image: &str, url: &str, directory: &Path) -> Command {
    let mut command = script("scripts/deploy-files");
    command
        .env("PORTOLAN_IMAGE_NAME", image)
        .env("PORTOLAN_URL", url)
        .arg(directory);
    command
}

/// Runs a command that must fail, and returns its stderr.
fn failure(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().context("cannot run a script")?;
    ensure!(!output.status.success(), "{command:?} succeeded");
    Ok(String::from_utf8(output.stderr)?)
}
