//! Tests of pools in a signed zone.

use std::collections::BTreeSet;
use std::net::TcpListener;

use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::free_port;
use portolan_testkit::wait::eventually;

use super::fixture::{SignedZoneFixture, check_contains};
use super::keys::DnssecKeyFiles;
use super::validators::Validators;
use crate::dns::answer::addresses;

const TARGETS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

#[test]
#[ignore = "needs bind, dig, unbound"]
fn timing_each_address_of_a_pool_is_signed_once_whatever_its_ttl() -> anyhow::Result<()> {
    let key = DnssecKeyFiles::recommended()?;
    let port = free_port();
    let mut listeners = TARGETS
        .iter()
        .map(|target| TcpListener::bind((*target, port)))
        .collect::<Result<Vec<_>, _>>()?;
    let pool = format!(
        "pool lb.example.org {{\ntarget {}\ncheck tcp {port}\ninterval 1s\nfall 100\nttl 6\nanswer 1\n}}",
        TARGETS.join(" ")
    );
    let fixture = SignedZoneFixture::with(&[&key], &pool)?;
    let draw_all = |ttl: u32| {
        eventually(|| fixture.check_response("lb A", &[&format!(" {ttl} IN A ")]))?;
        let mut seen = BTreeSet::new();
        for _ in 0..60 {
            let query = Query::new("lb.example.org", RecordType::A).dnssec_ok(true);
            let response = fixture.server.udp().send_query(&query)?;
            assert_eq!(response.answers.len(), 2, "{response:?}");
            seen.extend(addresses(&response));
        }
        assert_eq!((seen.len(), fixture.signatures()?), (3, 3.0));
        anyhow::Ok(())
    };
    draw_all(6)?;
    // A target that is failing but not yet down is still served.
    listeners.pop();
    draw_all(5)?;
    fixture.check_response("lb A +dnssec", &[" 5 IN RRSIG A 13 3 6 "])?;
    let validators = Validators::new(fixture.addr(), &key)?;
    for target in TARGETS {
        eventually(|| check_contains(&validators.delv("lb A")?, &["fully validated", target]))?;
    }
    validators.secure("lb A", "ANSWER: 1")
}
