//! Upgrades a Compose project from the image of each release.

use std::path::Path;

use anyhow::ensure;
use portolan_testkit::wait::eventually;

use super::build::BuiltImage;
use super::home::fixture::{BLOCKED, FakeInternet, HomeHost};
use crate::cli::fixture::BINARY;
use crate::docker::engine::DockerEngine;
use crate::docker::machine::SimulatedLan;
use crate::releases::with_each_release;

/// A household's configuration with only the directives of the releases.
const COREFILE: &str = "\
home.arpa:53 {
    dynupdate
}
.:53 {
    blocklist {
        block_response nxdomain
    }
    querylog
    forward . {$UPSTREAMS}
    health :8080
}
";

#[test]
#[ignore = "needs the released versions: just old-member"]
fn an_upgrade_keeps_rules_records_and_history() -> anyhow::Result<()> {
    with_each_release(|release| {
        if !release.has_rules {
            return Ok(());
        }
        let engine = DockerEngine::connect()?;
        let site = SimulatedLan::start(1)?;
        let internet = FakeInternet::start(&site)?;
        let host = HomeHost::new(&site, 0, &internet)?;
        host.write("local/Corefile", COREFILE)?;
        let run = |binary: &Path, kind| {
            let image = BuiltImage::with_binary(&engine, binary, kind)?;
            image.copy_to(&host.machine.engine())?;
            host.write(
                ".env",
                &format!(
                    "CONFIG_DIRECTORY=./local\nPORTOLAN_IMAGE={}\n",
                    image.name()
                ),
            )?;
            host.up()?;
            ensure!(host.machine.inspect("portolan", "{{.Config.Image}}")? == image.name());
            host.machine.await_healthy("portolan")
        };
        let has_history = || {
            let queries = host.command("queries")?;
            ensure!(queries.contains("earlier.example.net"), "{queries}");
            Ok(())
        };
        run(&release.binary, "old")?;
        host.command("block deny ads.example.net")?;
        host.command("record set nas.home.arpa A 192.0.2.7")?;
        host.await_answer("earlier.example.net", &internet.address)?;
        eventually(has_history)?;

        run(Path::new(BINARY), "new")?;
        host.await_answer("ads.example.net", BLOCKED)?;
        host.await_answer("nas.home.arpa", "192.0.2.7")?;
        eventually(has_history)?;
        host.command("status --wait 1m").map(drop)
    })
}
