//! Tests of upstreams that accept connections but send nothing, or only part of a response.
//!
//! The tests of `portolan-forward` bound the delays that they cause, in simulated time.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread;

use anyhow::Context as _;
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::tls::{CertificateValidity, TlsFront};
use portolan_testkit::upstream::INCOMPLETE_RESPONSES;
use portolan_testkit::wait::TEST_TIMEOUT;
use tokio::runtime::Runtime;

use super::answer::{NETWORK_ERROR, NO_REACHABLE_AUTHORITY, ede, rcode};
use super::encrypted::{NAME, TestCa};
use super::faults::{plan, print_report, start_load};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;

#[test]
fn timing_fault_one_tcp_upstream_sends_incomplete_responses() -> anyhow::Result<()> {
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = ScriptedUpstream::start(script)?;
        let sound = ScriptedUpstream::answering(60)?;
        let server = TestServer::start(&format!(
            ".:@dns {{\n forward . {} {} {{\n force_tcp\n }}\n}}\n",
            broken.addr(),
            sound.addr()
        ))?;
        assert_clients_unaffected(&server, &format!("TCP, one of two: {way}"))?;
        assert!(broken.connections() > 0, "{way}: nobody asked it");
    }
    Ok(())
}

#[test]
fn timing_fault_one_tls_upstream_sends_incomplete_responses() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let runtime = Runtime::new()?;
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let sound = ScriptedUpstream::answering(60)?;
    let good = runtime.block_on(TlsFront::start(&identity, sound.addr()))?;
    let serve = |broken: SocketAddr| {
        TestServer::start(&format!(
            ".:@dns {{\n forward . tls://127.0.0.1%{NAME}:{} tls://127.0.0.1%{NAME}:{} {{\n  \
             tls {}\n }}\n}}\n",
            broken.port(),
            good.addr().port(),
            trust.path().display()
        ))
    };
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = ScriptedUpstream::start(script)?;
        let front = runtime.block_on(TlsFront::start(&identity, broken.addr()))?;
        assert_clients_unaffected(&serve(front.addr())?, &format!("TLS, one of two: {way}"))?;
        assert!(broken.connections() > 0, "{way}: nobody asked it");
    }
    // Failures before TLS is established: no handshake, or a partial one.
    for (way, first) in [
        ("no handshake", None),
        ("cut handshake", Some(&b"\x16\x03\x03"[..])),
    ] {
        let addr = start_mute_listener(first)?;
        assert_clients_unaffected(&serve(addr)?, &format!("TLS, one of two: {way}"))?;
    }
    Ok(())
}

#[test]
fn timing_fault_only_upstream_sends_incomplete_responses() -> anyhow::Result<()> {
    for (way, script) in INCOMPLETE_RESPONSES {
        let broken = ScriptedUpstream::start(script)?;
        let server = TestServer::start(&format!(
            ".:@dns {{\n hosts {{\n  192.0.2.7 local.test\n  fallthrough\n }}\n \
             forward . {} {{\n force_tcp\n }}\n}}\n",
            broken.addr()
        ))?;
        let query = Query::new("n.outside", RecordType::A).edns(1232);
        let response = server.udp().timeout(TEST_TIMEOUT).send_query(&query)?;
        assert_eq!(rcode(&response), ResponseCode::ServFail, "{way}");
        let error_code = ede(&response);
        assert!(
            [Some(NO_REACHABLE_AUTHORITY), Some(NETWORK_ERROR)].contains(&error_code),
            "{way}: {error_code:?}"
        );
        let local = server.udp().query("local.test", RecordType::A)?;
        assert_eq!(rcode(&local), ResponseCode::NoError, "{way}");
        // Reconnections to an upstream that never answers are limited.
        assert!(
            broken.connections() <= 12,
            "{way}: {}",
            broken.connections()
        );
    }
    Ok(())
}

/// Sends 50 queries/s for two seconds and checks that each is answered correctly.
fn assert_clients_unaffected(server: &TestServer, what: &str) -> anyhow::Result<()> {
    let report = start_load(server, &plan(2))?.wait();
    print_report(what, &report);
    report.ensure_all_correct(100).context(what.to_owned())
}

/// Starts a TCP listener that reads and never replies or, if `first` is set, sends those bytes and
/// closes the connection.
fn start_mute_listener(first: Option<&'static [u8]>) -> anyhow::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let addr = listener.local_addr()?;
    // The threads end with the test process, or when the peer closes the connection.
    thread::Builder::new().spawn(move || {
        while let Ok((mut stream, _)) = listener.accept() {
            if let Some(first) = first {
                let _ = stream.write_all(first);
                continue;
            }
            let read = move || while matches!(stream.read(&mut [0; 512]), Ok(1..)) {};
            if thread::Builder::new().spawn(read).is_err() {
                return;
            }
        }
    })?;
    Ok(addr)
}
