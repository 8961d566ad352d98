//! A zone that two members of a cluster sign.

use anyhow::ensure;
use portolan_testkit::process::free_port;

use super::keys::Key;
use super::site::Plan;
use super::site::Site;
use super::site::TRANSFER;
use super::site::eventually;
use super::validators::are_there;
use super::validators::verified;

#[test]
fn timing_members_share_serials_and_send_no_changes_of_each_others_signatures() -> anyhow::Result<()>
{
    if !are_there() {
        return Ok(());
    }
    let (key, ports) = (Key::usual()?, [free_port(), free_port()]);
    let member = |number: usize| {
        let docker = &format!(
            "cluster_enabled true\ncluster_bind_addr 127.0.0.1\nnode_name n{number}\n\
             cluster_port {}\ndiscovery_port {}\ncluster_seeds 127.0.0.1:{}",
            ports[number],
            free_port(),
            ports[1 - number]
        );
        Site::start(
            &[&key],
            Plan {
                docker,
                lines: TRANSFER,
                ..Plan::default()
            },
        )
    };
    let (one, other) = (member(0)?, member(1)?);
    let agreed = |name| {
        one.run(name)?;
        eventually(|| {
            other.says("@ AXFR", &[name])?;
            let serial = one.metric("portolan_zone_serial")?;
            ensure!(other.metric("portolan_zone_serial")? == serial);
            Ok(serial)
        })
    };
    let first = agreed("first-name")?;
    ensure!(agreed("second-name")? > first);
    other.says(&format!("@ IXFR={first}"), &["second-name", "Some Text"])?;
    verified(other.addr())?;
    Ok(())
}
