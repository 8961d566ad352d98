//! Tests of zones with both containers and dynamic records, and of `publish` as a client.

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use portolan_testkit::program::require;
use portolan_testkit::wait::eventually;

use super::client::Update;
use super::fixture::{
    ALLOW_ADMIN, SECRET, UpdateServer, ZONE, await_values, container, corefile, key_statement,
};
use crate::dns::transfers::peer::transfer;
use crate::docker::fake::FakeEngine;
use crate::publish::fixture as publish;
use crate::server::TestServer;
use crate::support::portolan;

const HOST: &str = "192.0.2.5";

/// Starts a server whose zone contains the container `app`.
fn start() -> anyhow::Result<(UpdateServer, FakeEngine)> {
    let engine = FakeEngine::in_temp_dir()?;
    engine.control().run(container("app"));
    let directives = format!(
        "zone\ndocker-cluster {{\n{}\nhost_ip {HOST}\nlinger 0s\n}}",
        engine.property()
    );
    let server = UpdateServer::launch(portolan(), &corefile(ALLOW_ADMIN, &directives))?;
    await_values(server.addr(), "app", "A", &[HOST])?;
    Ok((server, engine))
}

#[test]
fn prerequisites_see_a_container_and_updates_cannot_change_it() -> anyhow::Result<()> {
    let (server, _engine) = start()?;
    let update = || Update::new(ZONE);
    update()
        .if_absent("app", "ANY")
        .add("app", 60, "A", "192.0.2.9")
        .expect(server.udp(), ResponseCode::YXDomain)?;
    let check = update().if_present("app", "A").if_equal("app", "A", HOST);
    check.apply(server.udp())?;
    for refused in [
        update().add("app", 60, "A", "192.0.2.9"),
        update().add("app", 60, "AAAA", "2001:db8::9"),
        update().add("app", 60, "CNAME", "other.example.org."),
        update().delete_rrset("app", "A"),
        update().delete("app", "A", HOST),
    ] {
        let reply = refused.expect(server.udp(), ResponseCode::Refused);
        ensure!(reply.with_context(|| format!("{refused:?}"))?.ede.is_some());
    }
    server.ensure_values("app", "A", &[HOST])
}

#[test]
#[ignore = "needs dig"]
fn a_txt_record_beside_a_container_is_served_and_transferred() -> anyhow::Result<()> {
    require(&["dig"])?;
    let (server, _engine) = start()?;
    // external-dns reads the zone with a signed transfer before and after each change.
    let key = format!("hmac-sha256:admin:{SECRET}");
    let await_transferred = |data: &str| {
        eventually(|| {
            let records = transfer(server.addr(), &["-y", &key])?;
            let matches = |it: &String| it.starts_with("app.example.org.") && it.ends_with(data);
            ensure!(records.iter().any(matches), "{records:#?}");
            Ok(())
        })
    };
    await_transferred(HOST)?;
    let owner = Update::new(ZONE).add("app", 300, "TXT", "heritage=external-dns");
    owner.apply(server.tcp())?;
    server.ensure_values("app", "TXT", &["heritage=external-dns"])?;
    server.ensure_values("app", "A", &[HOST])?;
    await_transferred("\"heritage=external-dns\"")?;
    await_transferred(HOST)?;

    let deletion = Update::new(ZONE).delete_rrset("app", "ANY");
    deletion.apply(server.tcp())?;
    server.ensure_values("app", "TXT", &[])?;
    server.ensure_values("app", "A", &[HOST])
}

#[test]
fn a_container_hides_a_dynamic_address_only_while_it_runs() -> anyhow::Result<()> {
    let (server, engine) = start()?;
    let update = Update::new(ZONE).add("printer", 60, "A", "192.0.2.9");
    update.apply(server.udp())?;
    engine.control().run(container("printer"));
    await_values(server.addr(), "printer", "A", &[HOST])?;
    engine.control().destroy("printer");
    await_values(server.addr(), "printer", "A", &["192.0.2.9"])
}

#[test]
#[ignore = "needs dig"]
fn publish_creates_changes_and_deletes_its_records_in_a_dynamic_zone() -> anyhow::Result<()> {
    require(&["dig"])?;
    let (server, _engine) = start()?;
    let foreign = Update::new(ZONE).add("printer", 60, "A", "192.0.2.9");
    foreign.apply(server.udp())?;
    let engine = FakeEngine::in_temp_dir()?;
    let run = |id: &str, label: &str, target: &str| {
        let name = format!("{label}.{ZONE}");
        engine.control().run(publish::container(id, &name, target));
    };
    for label in ["web", "printer", "app"] {
        run(label, label, "198.51.100.1");
    }
    let directives = format!(
        "publish rfc2136 {} {{\nowner home\nzone {ZONE}\n\
         key_file admin.key\nlinger 0s\ndebounce 100ms\nmax_delete 100%\n}}",
        server.addr()
    );
    let publisher = TestServer::launch(
        portolan().file("admin.key", &key_statement("admin")),
        &publish::block(&engine, &directives),
    )?;
    let await_web = |expected: &[&str]| {
        eventually(|| server.ensure_values("web", "A", expected))
            .with_context(|| format!("{}\n{}", publisher.output(), server.output()))
    };
    await_web(&["198.51.100.1"])?;
    run("second", "web", "198.51.100.2");
    await_web(&["198.51.100.1", "198.51.100.2"])?;
    engine.control().destroy("web");
    await_web(&["198.51.100.2"])?;
    engine.control().destroy("second");
    await_web(&[])?;
    server.ensure_values("printer", "A", &["192.0.2.9"])?;
    server.ensure_values("app", "A", &[HOST])
}

#[test]
#[ignore = "needs dig"]
fn a_transfer_contains_every_update_that_was_acknowledged_before_it() -> anyhow::Result<()> {
    require(&["dig"])?;
    let (server, _engine) = start()?;
    eventually(|| transfer(server.addr(), &[]))?;
    for label in ["one", "two", "three"] {
        let update = Update::new(ZONE).add(label, 60, "A", "192.0.2.9");
        update.apply(server.udp())?;
        let records = transfer(server.addr(), &[])?;
        ensure!(
            records.iter().any(|it| it.starts_with(label)),
            "{records:#?}"
        );
    }
    Ok(())
}
