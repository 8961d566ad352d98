//! Tests of zones that were signed elsewhere with NSEC3. Unbound must validate Portolan's answers
//! as it validates BIND's.

use std::fs;
use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::client::{DnsClient, Query};
use portolan_testkit::exposition::sum;
use portolan_testkit::http::get;
use portolan_testkit::process::{TestProcess, free_port};
use portolan_testkit::program::{self, require};
use portolan_testkit::servers::free_address;
use portolan_testkit::wait::eventually;

use crate::dns::answer::rcode;
use crate::dns::dnssec::keys::{DnssecKeyFiles, run};
use crate::dns::transfers::peer::{PeerKind, SECRET};
use crate::dns::unbound::Unbound;
use crate::problems::{await_cleared, await_raised};
use crate::server::TestServer;
use crate::support::portolan;

const ZONE: &str = "$TTL 300
@        SOA   ns host 1 3600 600 86400 300
@        NS    ns
ns       A     192.0.2.1
www      A     192.0.2.2
a.b.deep A     192.0.2.3
*.wild   A     192.0.2.4
own.wild TXT   own
x.*.bare TXT   deep
*.alias  CNAME x.wild
*.out    CNAME nas.example.net.
gone     CNAME nobody
moved    DNAME deep
open     NS    ns.example.net.
open.e.f NS    ns.example.net.
safe     NS    ns.example.net.
safe     DS    1 13 2 5D890588E3802658162F9489FCC5DBC8C411263D64B5A792F1F31BA8F292F966
$GENERATE 1-40 host$ A 192.0.2.$
";

/// The names that are queried for each of [`TYPES`].
const NAMES: &str = "www nobody x.y.nobody x.www deep b.deep x.b.deep wild x.wild x.y.wild \
                     own.wild x.own.wild y.bare x.alias gone a.b.moved x.moved f e.f x.e.f \
                     new empty.new x.empty.new";

const TYPES: [RecordType; 4] = [
    RecordType::A,
    RecordType::TXT,
    RecordType::DS,
    RecordType::ANY,
];

/// Makes the answers pass through `minimal`, and lets an alias leave the zone.
const OTHER_NAMES: &str = "minimal\nhosts {\n192.0.2.9 nas.example.net\n}";

#[test]
#[ignore = "needs bind, dig, unbound"]
fn unbound_validates_what_it_validates_from_bind() -> anyhow::Result<()> {
    compare_with_bind(&[])
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn unbound_validates_what_it_validates_from_bind_with_opt_out() -> anyhow::Result<()> {
    compare_with_bind(&["-A"])
}

/// Serves a zone as `file` and as `secondary`, through an incremental change and a new salt.
fn compare_with_bind(options: &[&str]) -> anyhow::Result<()> {
    require(&["dnssec-signzone"])?;
    let key = DnssecKeyFiles::recommended()?;
    let at = free_address();
    let metrics = free_port();
    let mut text = sign(&key, ZONE, options, "-")?;
    let bind = PeerKind::Bind.primary(&["example.org".to_owned()], &text, at)?;
    let corefile = format!(
        "example.org:{} {{\nsecondary {{\ntransfer from {} key xfr\n}}\n\
         tsig {{\nsecret xfr {SECRET}\n}}\nprometheus 127.0.0.1:{metrics}\n}}\n",
        at.port(),
        bind.addr()
    );
    let _secondary = portolan().corefile(&corefile).start()?;
    let corefile = format!(".:@dns {{\nfile db example.org\n{OTHER_NAMES}\n}}\n");
    let file = TestServer::launch(portolan().file("db", &text), &corefile)?;
    let compare = |serial| -> anyhow::Result<()> {
        let expected = verdicts(bind.addr(), serial, &key)?;
        let secure = expected.iter().filter(|it| it.ends_with("true")).count();
        ensure!(secure > 20, "{expected:#?}");
        for server in [at, file.addr()] {
            let mut found = verdicts(server, serial, &key)?;
            found.retain(|verdict| !expected.contains(verdict));
            ensure!(
                found.is_empty(),
                "serial {serial}: {found:#?} {expected:#?}"
            );
        }
        Ok(())
    };
    compare(2)?;
    for (serial, record, salt) in [
        (3, "a.empty.new.example.org. 300 A 192.0.2.6", "-"),
        (4, "", "ab"),
    ] {
        text = sign(&key, &format!("{text}{record}\n"), options, salt)?;
        bind.change(&text)?;
        replace_zone(&file.process, &text)?;
        compare(serial)?;
    }
    let labels = ["direction=\"in\"", "result=\"ok\"", "kind=\"ixfr\""];
    ensure!(
        sum(
            &get(metrics, "/metrics")?.1,
            "portolan_transfers_total",
            &labels
        )? >= 1.0
    );

    // The proof for a wildcard stays with an alias that another stage completes.
    let unbound = Unbound::validating(file.addr(), &[key.ds()?])?;
    let response = DnsClient::tcp(unbound.addr()).query("x.out.example.org", RecordType::A)?;
    ensure!(response.answers.len() == 2, "{response}");
    Ok(())
}

#[test]
#[ignore = "needs bind, ldns, unbound"]
fn too_many_iterations_make_denials_insecure_and_are_a_problem() -> anyhow::Result<()> {
    require(&["dnssec-keygen", "ldns-signzone"])?;
    let key = DnssecKeyFiles::recommended()?;
    let sign = |iterations| {
        let (zone, _) = ZONE.split_once("$GENERATE").context("no $GENERATE")?;
        fs::write(key.directory.path().join("db"), zone)?;
        run(program::command("ldns-signzone")
            .current_dir(&key.directory)
            .args([
                "-n",
                "-t",
                iterations,
                "-o",
                "example.org",
                "-f",
                "signed",
                "db",
                &key.stem,
            ]))?;
        anyhow::Ok(fs::read_to_string(key.directory.path().join("signed"))?)
    };
    let text = sign("151")?;
    let corefile = "example.org:@dns {\nbind 127.0.0.1\nhealth 127.0.0.1:@health\nfile db\n}\n";
    let site = TestServer::start_with(corefile, |launch, _| launch.file("db", &text))?;
    await_raised(&site, "bad_nsec3", "151 iterations")?;
    let unbound = Unbound::validating(site.ports.server(), &[key.ds()?])?;
    for (name, qtype, expected) in [
        ("www", RecordType::A, (ResponseCode::NoError, true)),
        ("www", RecordType::TXT, (ResponseCode::NoError, false)),
        ("x.wild", RecordType::A, (ResponseCode::NoError, false)),
        ("nobody", RecordType::A, (ResponseCode::NXDomain, false)),
    ] {
        assert_eq!(verdict(&unbound, name, qtype)?, expected, "{name} {qtype}");
    }
    let text = sign("150")?;
    let without_chain: String = text
        .split_inclusive('\n')
        .filter(|line| !line.contains("\tIN\tNSEC3\t"))
        .collect();
    replace_zone(&site.process, &without_chain)?;
    await_raised(&site, "bad_nsec3", "are missing")?;
    replace_zone(&site.process, &text)?;
    await_cleared(&site, "bad_nsec3")
}

fn replace_zone(server: &TestProcess, text: &str) -> anyhow::Result<()> {
    let directory = server.directory();
    fs::write(directory.join(".aside"), text)?;
    Ok(fs::rename(directory.join(".aside"), directory.join("db"))?)
}

/// Signs a zone and raises its serial. Signatures that are still valid are kept.
fn sign(key: &DnssecKeyFiles, text: &str, options: &[&str], salt: &str) -> anyhow::Result<String> {
    fs::write(key.directory.path().join("db"), text)?;
    run(program::command("dnssec-signzone")
        .current_dir(&key.directory)
        .args(options)
        .args(["-3", salt, "-H", "0", "-u", "-S", "-z", "-N", "increment"])
        .args(["-o", "example.org", "-f", "signed", "db"]))?;
    Ok(fs::read_to_string(key.directory.path().join("signed"))?)
}

/// Waits until `server` has `serial`, and returns a fresh Unbound's validation result for each test
/// query.
fn verdicts(server: SocketAddr, serial: u32, key: &DnssecKeyFiles) -> anyhow::Result<Vec<String>> {
    let has_serial = || {
        let response = DnsClient::udp(server)
            .query("example.org", RecordType::SOA)
            .ok()?;
        matches!(&response.answers.first()?.data, RData::SOA(soa) if soa.serial == serial)
            .then_some(())
    };
    eventually(has_serial).with_context(|| format!("{server} lacks the serial {serial}"))?;
    // Each result must come from the server's response, not from Unbound's cache.
    let options = "aggressive-nsec: no\nharden-below-nxdomain: no\ntrust-anchor-signaling: no\n";
    let unbound = Unbound::validating_with(server, &[key.ds()?], options)?;
    let questions = NAMES
        .split(' ')
        .flat_map(|name| TYPES.map(|qtype| (name, qtype)));
    let delegations = ["open", "open.e.f", "safe"].map(|name| (name, RecordType::DS));
    let verdicts = questions.chain(delegations).map(|(name, qtype)| {
        let (rcode, is_secure) = verdict(&unbound, name, qtype)?;
        Ok(format!("{name} {qtype} {rcode:?} {is_secure}"))
    });
    verdicts.collect()
}

/// Returns Unbound's response code for a name in the zone, and whether it sets AD.
fn verdict(
    unbound: &Unbound,
    name: &str,
    qtype: RecordType,
) -> anyhow::Result<(ResponseCode, bool)> {
    let query = Query::new(&format!("{name}.example.org"), qtype).authentic_data(true);
    let response = DnsClient::tcp(unbound.addr()).send_query(&query)?;
    Ok((rcode(&response), response.metadata.authentic_data))
}
