//! Tests of a zone that is signed by two members of a cluster.

use anyhow::ensure;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::fixture::{SignedZoneFixture, SignedZoneOptions, TRANSFER};
use super::keys::DnssecKeyFiles;
use super::validators::transfer_and_verify;

#[test]
#[ignore = "needs bind, dig, ldns"]
fn timing_members_share_serials_and_send_no_changes_of_foreign_signatures() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let ports = [free_port(), free_port()];
    let member = |number: usize| {
        let docker = &format!(
            "cluster_enabled true\ncluster_bind_addr 127.0.0.1\nnode_name n{number}\n\
             cluster_port {}\ndiscovery_port {}\ncluster_seeds 127.0.0.1:{}\n\
             cluster_dead_hold 1m",
            ports[number],
            free_port(),
            ports[1 - number]
        );
        SignedZoneFixture::start(
            &[&key],
            SignedZoneOptions {
                docker,
                lines: TRANSFER,
                ..SignedZoneOptions::default()
            },
        )
    };
    let one = member(0)?;
    let other = member(1)?;
    let agreed = |name| {
        one.run(name)?;
        eventually(|| {
            other.check_response("@ AXFR", &[name])?;
            let serial = one.metric("portolan_zone_serial")?;
            ensure!(other.metric("portolan_zone_serial")? == serial);
            Ok(serial)
        })
    };
    let first = agreed("first-name")?;
    ensure!(agreed("second-name")? > first);
    other.check_response(&format!("@ IXFR={first}"), &["second-name", "Some Text"])?;
    transfer_and_verify(other.addr())?;
    Ok(())
}
