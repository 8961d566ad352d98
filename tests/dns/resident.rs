//! Tests of resident memory after startup.

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::wait_for;

use super::answer::addresses;
use super::answer::ips;
use super::server::DnsServer;

#[test]
fn startup_code_is_released_from_memory() -> anyhow::Result<()> {
    let server = DnsServer::with_hosts(".:PORT {\n hosts hosts\n}\n", "192.0.2.1 local.test\n")?;
    let process = server.process();
    let share = || Some(100 * process.resident_kib().ok()? / process.peak_kib().ok()?);
    wait_for(|| share().filter(|percent| *percent < 75))
        .with_context(|| format!("{:?} % of the peak stay", share()))?;
    let response = server.udp().query("local.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    Ok(())
}
