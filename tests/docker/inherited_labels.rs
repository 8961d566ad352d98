//! Tests with a real engine of the labels and variables that containers have from their images.

use anyhow::ensure;
use hickory_proto::op::ResponseCode;
use portolan_testkit::wait::eventually;

use super::engine::{DockerEngine, ImageBuilder, names_label, test_label};
use super::mirror::command;
use super::server::{HOST_IP, start_server};
use crate::server::TestServer;

const ELSEWHERE: &str = "203.0.113.66";
const TARGET: &str = "LABEL portolan.target=203.0.113.66";

#[test]
#[ignore = "needs docker, busybox"]
fn an_image_takes_no_name_and_the_row_and_explain_say_why() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let label = names_label();
    let image = engine.image_with(&[
        &format!("LABEL {label}=bank.example.com,vault.lan"),
        "LABEL traefik.http.routers.a.rule=Host(`rule.example.com`)",
        "LABEL caddy=site.example.com",
        "ENV VIRTUAL_HOST=variable.example.com",
        TARGET,
    ])?;
    let _vault = engine.run_named("vault.lan")?;
    let _listed = image.run(&[])?;
    let server = serve(&engine, "names_of traefik caddy nginx-proxy")?;
    let started_later = image.run(&[])?;

    let ignored = format!(
        "caddy, portolan.target, {label}, traefik.http.routers.a.rule, VIRTUAL_HOST are ignored \
         because they come from the image"
    );
    eventually(|| {
        let rows = command(&server, &["containers", "--json"])?;
        ensure!(rows.matches(&ignored).count() == 2, "{rows}");
        Ok(())
    })?;
    for host in ["bank", "rule", "site", "variable"] {
        let name = format!("{host}.example.com");
        server.await_rcode(&name, ResponseCode::NXDomain)?;
        let explanation = explain(&server, &name)?;
        ensure!(explanation.contains(&ignored), "{explanation}");
        ensure!(explanation.contains("label_allowed_zones"), "{explanation}");
    }
    ensure!(server.addresses("vault.lan")? == [HOST_IP]);
    let explanation = explain(&server, "vault.lan")?;
    ensure!(explanation.contains(&ignored), "{explanation}");
    let start = format!("{} started with hostnames", started_later.name());
    ensure!(server.count(&start) == 0, "{}", server.output());
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn an_image_does_not_move_a_name_that_the_user_gave() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let image = engine.image_with(&[TARGET])?;
    let _photos = image.run(&[&format!("--label={}=photos.lan", names_label())])?;
    let server = serve(&engine, "")?;
    server.await_host("photos.lan")?;
    let ignored = "portolan.target is ignored because it comes from the image";
    for output in [
        explain(&server, "photos.lan")?,
        command(&server, &["containers", "--json"])?,
    ] {
        ensure!(output.contains(ignored), "{output}");
    }
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_image_of_a_container_counts_and_not_the_one_that_has_its_tag_now() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let old = engine.image_with(&[TARGET])?;
    let plain = engine.image_with(&[])?;
    // A second tag lets the old image be removed in the end.
    let moving = engine.image_with(&[])?;
    engine.docker(&["rmi", moving.name()])?;
    engine.docker(&["tag", old.name(), moving.name()])?;
    let app = moving.create(&[&format!("--label={}=app.lan", names_label())])?;
    engine.docker(&["tag", plain.name(), moving.name()])?;
    let server = serve(&engine, "")?;
    app.start()?;
    server.await_host("app.lan")
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_users_own_labels_and_variables_work_in_any_domain() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let label = names_label();
    let image = engine.image_with(&[
        &format!("LABEL {label}=default.example.com"),
        "ENV VIRTUAL_HOST=default.example.com",
        TARGET,
    ])?;
    let server = serve(&engine, "names_of traefik nginx-proxy")?;
    let _app = image.run(&[
        &format!("--label={label}=www.example.com,app.home.arpa"),
        "--label=traefik.http.routers.a.rule=Host(`rule.example.net`)",
        "--label=portolan.target=192.0.2.31",
        "--env=VIRTUAL_HOST=variable.example.org",
    ])?;
    for name in [
        "www.example.com",
        "app.home.arpa",
        "rule.example.net",
        "variable.example.org",
    ] {
        server.await_addresses(name, &["192.0.2.31"])?;
    }
    Ok(())
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_project_and_service_of_compose_count_although_its_image_has_them() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let project = "com.docker.compose.project=shop";
    let service = "com.docker.compose.service=web";
    let image = engine.image_with(&[&format!("LABEL {project} {service}")])?;
    let _web = image.run(&["--label", project, "--label", service])?;
    // The label that `only` selects has the image inspected.
    let server = serve(&engine, "names {service}.{project}.lan")?;
    server.await_host("web.shop.lan")
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_labels_of_an_own_dockerfile_count_in_the_allowed_zones() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let names = format!("LABEL {}=app.example.org,bank.example.com", names_label());
    let image = engine.image_with(&[&names, TARGET])?;
    let _app = image.run(&[])?;
    let server = serve(&engine, "label_allowed_zones example.org")?;
    server.await_addresses("app.example.org", &[ELSEWHERE])?;
    server.await_rcode("bank.example.com", ResponseCode::NXDomain)?;

    let server = serve(&engine, "label_allowed_zones .")?;
    eventually(|| {
        ensure!(command(&server, &["containers"])?.contains("from the image"));
        Ok(())
    })?;
    server.await_rcode("bank.example.com", ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_labels_of_a_container_count_if_its_image_is_gone() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let image = engine.image_with(&[&format!("LABEL {}=app.lan", names_label())])?;
    let _app = image.create(&[])?;
    drop(image);
    let server = serve(&engine, "linger until-removed")?;
    server.await_host("app.lan")
}

#[test]
#[ignore = "needs docker, busybox"]
fn a_snapshot_keeps_the_users_labels_and_gains_none_of_its_image() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let image = engine.image_with(&[TARGET, "ENV VIRTUAL_HOST=bank.example.com"])?;
    let own = format!("--label={}=wiki.example.org", names_label());
    let snapshot = image.create(&[&own])?.commit()?;
    let _wiki = snapshot.run(&[&own])?;
    let server = serve(&engine, "names_of nginx-proxy")?;
    server.await_host("wiki.example.org")?;
    server.await_rcode("bank.example.com", ResponseCode::NXDomain)
}

#[test]
#[ignore = "needs docker, busybox"]
fn the_labels_of_an_image_stay_ignored_in_one_that_is_built_from_it() -> anyhow::Result<()> {
    let engine = DockerEngine::connect()?;
    let server = serve(&engine, "")?;
    for (name, builder, instruction) in [
        ("classic.lan", ImageBuilder::Classic, TARGET),
        ("buildkit.lan", ImageBuilder::BuildKit, TARGET),
        (
            "trigger.lan",
            ImageBuilder::Classic,
            &format!("ONBUILD {TARGET}"),
        ),
    ] {
        let base = engine.image_with(&[instruction])?;
        let built = base.build(builder, "LABEL version=2")?;
        let _app = built.run(&[&format!("--label={}={name}", names_label())])?;
        server.await_host(name)?;
        let explanation = explain(&server, name)?;
        let ignored = "portolan.target is ignored";
        ensure!(explanation.contains(ignored), "{explanation}");
    }
    Ok(())
}

/// Starts a server that names only the containers of this test.
fn serve(engine: &DockerEngine, properties: &str) -> anyhow::Result<TestServer> {
    let socket = engine.host();
    let own = test_label();
    start_server(&format!(
        ".:@dns {{
            docker-cluster {{
                docker_socket {socket}
                host_ip {HOST_IP}
                label NAMES_LABEL
                only {own}
                unknown_action nxdomain
                {properties}
            }}
        }}"
    ))
}

/// Returns the output of `explain`, without its line breaks.
fn explain(server: &TestServer, name: &str) -> anyhow::Result<String> {
    let output = command(server, &["explain", name])?;
    Ok(output.split_whitespace().collect::<Vec<_>>().join(" "))
}
