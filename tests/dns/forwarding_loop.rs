//! Tests of forwarding loops, in which an upstream sends queries back to the server.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::process::free_port;
use portolan_testkit::servers;
use portolan_testkit::upstream::ReplyBuilder;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, eventually, pause};

use super::answer::{addresses, ips, rcode};
use super::upstream::{ScriptedUpstream, after};
use crate::server::TestServer;

/// The longest time that loop detection may take on an idle machine.
const DETECTION_TIME: Duration = Duration::from_secs(2);

/// The start of the log message that reports a loop.
const LOOP_MESSAGE: &str = "forwarding loop: upstream asks";

#[test]
fn server_that_is_its_own_upstream_fails_fast_and_logs_once() -> anyhow::Result<()> {
    let server = TestServer::start(".:@dns {\n errors\n loop\n forward . 127.0.0.1:@dns\n}\n")?;
    assert!(fails_soon(&server)?, "{}", server.output());
    assert_loop_ended(&[&server])
}

#[test]
fn servers_that_forward_to_each_other_fail_fast() -> anyhow::Result<()> {
    let other = free_port();
    let first = TestServer::start(&format!(
        ".:@dns {{\n errors\n forward . 127.0.0.1:{other}\n}}\n\
         own.test:@dns {{\n hosts {{\n 192.0.2.7 a.own.test\n }}\n}}\n"
    ))?;
    let second = TestServer::start(&format!(
        ".:{other} {{\n errors\n forward . {}\n}}\n",
        first.addr()
    ))?;
    assert!(fails_soon(&first)?, "{}", first.output());
    let response = first.udp().query("a.own.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.7"]));
    assert_loop_ended(&[&first])?;
    assert!(second.output().matches(LOOP_MESSAGE).count() <= 1);
    Ok(())
}

#[test]
#[ignore = "needs dnsmasq"]
fn loop_through_a_router_is_detected_from_any_source_address() -> anyhow::Result<()> {
    // The router sends from its listening address in the first case, and from another address in
    // the second.
    for from in ["127.0.0.2", "127.0.0.3"] {
        let router = SocketAddr::from((Ipv4Addr::new(127, 0, 0, 2), free_port()));
        let server = TestServer::start(&format!(
            ".:@dns {{\n errors\n cache\n forward . {router}\n}}\n"
        ))?;
        let _dnsmasq = servers::dnsmasq()
            .at(router)
            .config(&format!("server=127.0.0.1#{}@{from}", server.addr().port()))
            .config("address=/router.test/192.0.2.1")
            .start()?;
        assert!(fails_soon(&server)?, "{from}: {}", server.output());
        // Names that the router answers itself are not affected.
        let response = server.udp().query("router.test", RecordType::A)?;
        assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
        assert_loop_ended(&[&server])?;
    }
    Ok(())
}

#[test]
fn a_loop_through_another_block_fails_soon() -> anyhow::Result<()> {
    let other = free_port();
    let upstream = ScriptedUpstream::answering(60)?;
    let server = TestServer::start(&format!(
        ".:@dns {{\n errors\n forward . 127.0.0.1:{other}\n}}\n\
         good.test:@dns {{\n forward . {}\n}}\n\
         .:{other} {{\n errors\n forward . 127.0.0.1:@dns\n}}\n",
        upstream.addr()
    ))?;
    assert!(fails_soon(&server)?, "{}", server.output());
    let response = server.udp().query("a.good.test", RecordType::A)?;
    assert_eq!(addresses(&response), ips(&["192.0.2.1"]));
    let log_count = || server.output().matches(LOOP_MESSAGE).count();
    eventually(|| log_count() > 0);
    assert!((1..=2).contains(&log_count()), "{}", server.output());
    assert_idle(&server)
}

#[test]
fn forwarding_to_another_block_is_not_a_loop() -> anyhow::Result<()> {
    let other = free_port();
    // The upstream is slow enough to trigger a loop check, and several clients query at once.
    let upstream = ScriptedUpstream::start(|query| {
        after(1900, ReplyBuilder::to(query).a([192, 0, 2, 1], 60).send())
    })?;
    let server = TestServer::start(&format!(
        ".:@dns {{\n forward . 127.0.0.1:{other}\n}}\n\
         .:{other} {{\n forward . {} {{\n read_timeout 3s\n }}\n}}\n",
        upstream.addr()
    ))?;
    let found = (0..5).any(|index| {
        let name = &format!("n{index}.test");
        std::thread::scope(|scope| {
            let ask = || {
                server
                    .udp()
                    .timeout(TEST_TIMEOUT)
                    .query(name, RecordType::A)
            };
            let clients = [(); 3].map(|()| scope.spawn(ask));
            clients.into_iter().all(|asked| {
                let response = asked.join().expect("no panic");
                response.is_ok_and(|response| rcode(&response) == ResponseCode::NoError)
            })
        })
    });
    assert!(found, "{}", server.output());
    assert!(
        !server.output().contains(LOOP_MESSAGE),
        "{}",
        server.output()
    );
    Ok(())
}

/// Checks that queries fail with SERVFAIL, and returns whether three of them fail quickly. Others
/// may be slow on a busy machine.
fn fails_soon(server: &TestServer) -> anyhow::Result<bool> {
    let mut soon = 0;
    for index in 0..20 {
        let start = clock();
        let response = server
            .udp()
            .timeout(TEST_TIMEOUT)
            .query(&format!("{index}.example"), RecordType::A)?;
        assert_eq!(rcode(&response), ResponseCode::ServFail);
        soon += usize::from(start.elapsed() < DETECTION_TIME);
        if soon == 3 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Checks that each server logged the loop exactly once and is idle again.
fn assert_loop_ended(servers: &[&TestServer]) -> anyhow::Result<()> {
    for server in servers {
        let log_count = || server.output().matches(LOOP_MESSAGE).count();
        eventually(|| log_count() > 0);
        assert_eq!(log_count(), 1, "{}", server.output());
        assert_idle(server)?;
    }
    Ok(())
}

/// Checks that the server uses little CPU time, which shows that no query is still looping.
fn assert_idle(server: &TestServer) -> anyhow::Result<()> {
    let used = server.cpu_seconds()?;
    pause(Duration::from_secs(2));
    assert!(server.cpu_seconds()? - used < 0.5, "still going round");
    Ok(())
}
