//! Tests of the requests that the server spares Proxmox.

use anyhow::ensure;
use portolan_testkit::proxmox::{FakeAgent, FakeGuest, FakeProxmox, NodeState, ProxmoxDelays};
use portolan_testkit::wait::eventually;

use super::fixture::LabServer;

#[test]
fn locked_agents_and_offline_nodes_are_not_asked() -> anyhow::Result<()> {
    let proxmox = FakeProxmox::start()?;
    proxmox.add_node("pve2", "192.0.2.12")?;
    proxmox.set_node("pve2", NodeState::Offline);
    let vm = |id, name| FakeGuest::vm(id, name).address(&format!("192.0.2.{id}"));
    for guest in [
        vm(100, "far").node("pve2"),
        vm(101, "saving").lock("backup"),
        vm(102, "starting-to-save").unlisted_lock("backup"),
        vm(103, "disabled").agent(FakeAgent::Disabled),
        vm(104, "plain").agent(FakeAgent::Absent),
        vm(105, "stopped").status("stopped"),
        vm(106, "mail"),
    ] {
        proxmox.put(guest);
    }
    proxmox.add_container(107, "wiki", "192.0.2.107");
    let lab = LabServer::polling(&proxmox)?;
    lab.await_answers(&[
        ("mail.home.arpa", "192.0.2.106"),
        ("wiki.home.arpa", "192.0.2.107"),
    ])?;
    let agents = proxmox.requests("/agent/");
    ensure!(agents.len() == 1, "{agents:#?}");

    proxmox.put(vm(101, "saving"));
    lab.await_answers(&[("saving.home.arpa", "192.0.2.101")])?;
    for (text, count) in [
        ("/agent/", 2),
        ("/nodes/pve2/", 0),
        ("/105/", 0),
        ("/107/", 2),
    ] {
        let requests = proxmox.requests(text);
        ensure!(requests.len() == count, "{requests:#?}");
    }
    ensure!(proxmox.requests("GET /") == proxmox.requests(""));
    Ok(())
}

#[test]
fn silent_agents_are_asked_one_at_a_time_and_delay_no_container() -> anyhow::Result<()> {
    const SILENT_AGENTS: u32 = 30;
    let proxmox = FakeProxmox::start()?;
    proxmox.set_delays(ProxmoxDelays::REAL);
    for id in 100..100 + SILENT_AGENTS {
        proxmox.put(FakeGuest::vm(id, &format!("vm{id}")).agent(FakeAgent::Silent));
    }
    proxmox.add_container(200, "wiki", "192.0.2.200");

    // Behind all the agents, the container would wait for 90 seconds.
    let lab = LabServer::polling(&proxmox)?;
    lab.await_answers(&[("wiki.home.arpa", "192.0.2.200")])?;
    ensure!(eventually(|| proxmox.requests("/agent/").len() >= 2));
    ensure!(proxmox.most_concurrent_agent_requests() == 1);
    ensure!(lab.problems()?.is_empty(), "{}", lab.output("status")?);
    Ok(())
}
