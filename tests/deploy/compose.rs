//! Tests of the Compose files with docker-compose.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_testkit::program::{self, require};
use serde_json::json;

use super::files::{deploy, files_below, succeed, with_extension};
use super::python;

/// The variables that users must set, for all Compose files together.
const VARIABLES: [(&str, &str); 9] = [
    ("HOSTIP", "192.0.2.10"),
    ("DOCKER_GID", "999"),
    ("NODE_NAME", "host-a"),
    ("CLUSTER_SEEDS", "192.0.2.10,192.0.2.11"),
    ("CLUSTER_SECRET", "0123456789abcdef"),
    ("ZONE", "lan.example.org"),
    ("HOST_A", "192.0.2.10"),
    ("HOST_B", "192.0.2.11"),
    ("HOST_C", "192.0.2.12"),
];

/// Builds a `docker-compose config` command whose environment contains only `PATH` and `variables`.
fn compose(file: &str, variables: &[(&str, &str)]) -> Command {
    let mut command = program::command("docker-compose");
    command
        .args(["-f", file, "config"])
        .env_clear()
        .env("PATH", program::search_path())
        .envs(variables.iter().copied());
    command
}

fn server_files() -> anyhow::Result<Vec<PathBuf>> {
    let mut files = with_extension("compose", "yml")?;
    files.extend(["home/compose.yml", "proxy/compose.yml"].map(deploy));
    Ok(files)
}

#[test]
#[ignore = "needs ipv6, compose"]
fn compose_files_are_valid_and_request_minimal_privileges() -> anyhow::Result<()> {
    require(&["docker-compose"])?;
    for file in server_files()? {
        let text = succeed(&mut compose(&file.display().to_string(), &VARIABLES))?;
        for line in [
            "image: portolan.invalid/portolan:latest",
            "read_only: true",
            "- no-new-privileges:true",
            "- ALL",
        ] {
            ensure!(text.contains(line), "no {line} in {}", file.display());
        }
        let has_state = text.contains("state:/var/lib/portolan");
        ensure!(has_state || file.ends_with("publish.yml"), "{text}");
        let is_root = !text.contains("user: 1000:1000");
        ensure!(
            is_root == text.contains("SETUID") && is_root == text.contains("network_mode: host"),
            "{}",
            file.display()
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs cpu-time, ipv6, compose"]
fn each_compose_file_builds_the_image_or_takes_its_name_from_a_variable() -> anyhow::Result<()> {
    require(&["docker-compose"])?;
    let mut files = server_files()?;
    files.extend(["pools/compose.yml", "esddns/compose.yml"].map(deploy));
    let image = "registry.example.org/portolan:1";
    let further = [
        ("PORTOLAN_IMAGE", image),
        ("TARGET_DOMAIN_FQDN", "example.org"),
        ("API_KEY", "example"),
    ];
    let variables = [&VARIABLES[..], &further].concat();
    for file in files {
        let text = succeed(&mut compose(&file.display().to_string(), &variables))?;
        for line in [format!("image: {image}"), "context: ".to_owned()] {
            ensure!(text.contains(&line), "no {line} in {}", file.display());
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs ipv6, compose"]
fn a_missing_required_variable_is_named() -> anyhow::Result<()> {
    require(&["docker-compose"])?;
    for file in server_files()? {
        let complete = [
            "host.yml",
            "blocking.yml",
            "home/compose.yml",
            "proxy/compose.yml",
        ];
        let needs_variables = !complete.iter().any(|name| file.ends_with(name));
        let output = compose(&file.display().to_string(), &[]).output()?;
        ensure!(
            output.status.success() != needs_variables,
            "{}",
            file.display()
        );
        let stderr = String::from_utf8_lossy(&output.stderr);
        let names_one = VARIABLES.iter().any(|(name, _)| stderr.contains(name));
        ensure!(!needs_variables || names_one, "{stderr}");
    }
    Ok(())
}

/// The tests in `docker::image::proxy_files` run the line of `deploy/home`.
#[test]
fn all_compose_files_mount_the_files_of_a_proxy_with_the_same_line() -> anyhow::Result<()> {
    let mount_line = |text: &str| {
        text.lines()
            .find(|line| line.contains("${PROXY_FILES") && !line.contains("PROXY_FILES: "))
            .map(str::to_owned)
    };
    let home = fs::read_to_string(deploy("home/compose.yml"))?;
    let expected = mount_line(&home).context("no mount")?;
    for file in server_files()? {
        let text = fs::read_to_string(&file)?;
        ensure!(
            !text.contains("PROXY_FILES") || mount_line(&text).as_ref() == Some(&expected),
            "{} lacks the line\n{expected}",
            file.display()
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs cpu-time, kubernetes_validate"]
fn each_service_of_each_compose_file_limits_its_log() -> anyhow::Result<()> {
    // The driver is named because a host's default driver may reject these options. Podman
    // accepts json-file, but not local.
    let limited = json!({"driver": "json-file", "options": {"max-size": "10m", "max-file": "3"}});
    let mut paths = files_below(&deploy(""))?;
    paths.retain(|path| {
        path.extension()
            .is_some_and(|it| it == "yml" || it == "yaml")
    });
    // An override is the user's own file, and inherits the limit.
    paths.retain(|path| !path.ends_with("compose.override.yml"));
    let mut checked = 0;
    for path in paths {
        let text = fs::read_to_string(&path)?;
        if !text.lines().any(|line| line.starts_with("services:")) {
            continue;
        }
        // `docker-compose config` would leave out the services that have a profile.
        let file = python::run(&["manifests.py"], &text)?;
        for (name, service) in file[0]["services"].as_object().context("no services")? {
            ensure!(
                service["logging"] == limited,
                "add `logging: {limited}` to {name} in {}",
                path.display()
            );
        }
        checked += 1;
    }
    ensure!(checked >= 13, "found only {checked} Compose files");
    Ok(())
}

#[test]
#[ignore = "needs kubernetes_validate"]
fn the_socket_proxy_gets_its_shipped_rules_and_no_published_port() -> anyhow::Result<()> {
    let text = fs::read_to_string(deploy("compose/socket-proxy.yml"))?;
    let file = python::run(&["manifests.py"], &text)?;
    let proxy = &file[0]["services"]["socket-proxy"];
    let rules = "./socket-proxy:/usr/local/etc/haproxy:ro";
    ensure!(proxy["volumes"][0] == rules, "{proxy}");
    ensure!(proxy["environment"] == json!({"SERVICES": 0}), "{proxy}");
    ensure!(proxy["ports"].is_null(), "{proxy}");
    Ok(())
}
