//! Tests that the verdict of a real validating Unbound reaches the client, although another upstream
//! would return the rejected records.

use anyhow::Context as _;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType;
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::tls::CertificateValidity;
use portolan_testkit::wait::eventually;

use super::answer::{ede, rcode};
use super::encrypted::{NAME, TestCa};
use super::knot::Knot;
use super::unbound::Unbound;
use crate::server::TestServer;

#[test]
#[ignore = "needs knot, unbound"]
fn no_other_upstream_overrules_a_validator() -> anyhow::Result<()> {
    let trust = TestCa::new()?;
    let knot = Knot::start()?;
    // `ilude.com` is not signed, so a trust anchor for it makes all of its names bogus.
    let key = knot.key("signed.test")?;
    let keys = [key.replace("signed.test", "ilude.com"), key];
    let identity = trust.identity(NAME, CertificateValidity::Current)?;
    let unbound = Unbound::validating_encrypted(&identity, knot.addr(), &keys)?;
    unbound.await_secure("www.signed.test")?;
    let query = Query::new("www.ilude.com", RecordType::A).edns(1232);
    let direct = DnsClient::udp(unbound.addr()).send_query(&query)?;
    assert!(is_verdict(&direct), "{direct:?}");

    let plain = unbound.addr().to_string();
    let lax = knot.addr();
    let authority = format!("tls {}", trust.path().display());
    for (validator, transport) in [
        (plain.clone(), ""),
        (plain, "force_tcp"),
        (unbound.ports().tls_upstream(NAME), &authority),
        (unbound.ports().https_upstream(NAME), &authority),
    ] {
        for forward in [
            format!("{validator} {lax} {{\n policy sequential\n {transport}\n}}"),
            format!("{validator} {{\n next SERVFAIL\n {transport}\n}}\n forward . {lax}"),
        ] {
            let server =
                TestServer::start(&format!(".:@dns {{\n cache\n forward . {forward}\n}}\n"))?;
            // If Unbound stalls, a hedged query can answer first. The verdict then replaces that
            // answer in the cache.
            for client in server.both() {
                eventually(|| client.send_query(&query).ok().filter(is_verdict))
                    .with_context(|| forward.clone())?;
            }
            let unchecked = server
                .udp()
                .send_query(&query.clone().checking_disabled(true))?;
            assert_eq!(rcode(&unchecked), ResponseCode::NoError, "{forward}");
        }
    }
    Ok(())
}

/// Accepts every validation error, because Unbound gives a more general one from its cache.
fn is_verdict(response: &Message) -> bool {
    rcode(response) == ResponseCode::ServFail && matches!(ede(response), Some(6..=12))
}
