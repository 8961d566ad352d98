//! Tests that the stores and the secondaries of earlier releases carry on after an upgrade.

use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::servers::free_address;

use super::client::Update;
use super::fixture::{ALLOW_ADMIN, SEED, UpdateServer, ZONE, await_values, corefile, key_file};
use crate::dns::transfers::peer::TransferPeer;
use crate::releases::with_each_release;
use crate::server::TestServer;
use crate::support::portolan;

#[test]
#[ignore = "needs the released versions: just old-member"]
fn records_and_secondaries_survive_an_upgrade() -> anyhow::Result<()> {
    with_each_release(|release| {
        // `dynupdate` came with the same release as the rules.
        if !release.has_rules {
            return Ok(());
        }
        let etcd = EtcdCluster::start(1)?;
        let store = |path| format!("store etcd {path}\n{}", etcd.endpoint_property());
        for properties in [
            String::new(),
            "file seed.db".to_owned(),
            store("/plain"),
            format!("file seed.db\n{}", store("/seeded")),
        ] {
            upgrade(ProcessBuilder::new(&release.binary), &properties)?;
        }
        Ok(())
    })
}

fn upgrade(old: ProcessBuilder, properties: &str) -> anyhow::Result<()> {
    let corefile = corefile(&format!("{ALLOW_ADMIN}\n{properties}"), "");
    let add = |name: &str| Update::new(ZONE).add(name, 60, "A", "192.0.2.9");
    let mut host = UpdateServer::launch(old.file("seed.db", SEED), &corefile)?;
    // These put a serial in etcd ahead of the clock.
    (0..100).try_for_each(|number| add(&format!("n{number}")).apply(host.tcp()))?;
    let bind = TransferPeer::eager_secondary(free_address(), &[host.ports.dns])?;
    bind.await_copy(host.addr())?;
    host.server.end()?;

    let new = portolan()
        .file("keys.conf", &key_file())
        .file("seed.db", SEED)
        .env("STATE_DIRECTORY", &host.state_directory().to_string_lossy());
    host.server = TestServer::spawn(new, host.ports, &corefile)?;
    host.server.process.wait_for_line("Portolan-")?;
    await_values(host.addr(), "n99", "A", &["192.0.2.9"])?;
    bind.await_copy(host.addr())?;
    add("later").apply(host.tcp())?;
    await_values(bind.addr(), "later", "A", &["192.0.2.9"])?;
    bind.await_copy(host.addr())
}
