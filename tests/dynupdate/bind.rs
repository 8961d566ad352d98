//! Portolan and BIND get the same random updates, and must give the same response codes and end up
//! with the same zone.
//!
//! `UPDATE_CASES` sets the number of updates, and `UPDATE_SEED` the seed.

mod generator;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use hickory_proto::op::ResponseCode;
use hickory_proto::rr::{RData, Record};
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::eventually;

use self::generator::{RandomUpdate, UpdateGenerator};
use super::client::{record_type, sign};
use super::fixture::{UpdateServer, absolute};
use crate::dns::transfers::peer::{TransferPeer, transfer};

/// The zone that both servers start with. Its name servers are outside it, because BIND refuses an
/// update that leaves a name server of the zone without an address.
const SEED_ZONE: &str = "$TTL 300
@ SOA ns1.example.net. admin.example.net. 1 3600 600 86400 60
@ NS ns1.example.net.
@ NS ns2.example.net.
@ MX 10 a
a A 192.0.2.1
a A 192.0.2.2
b CNAME a
* TXT one
x.empty AAAA 2001:db8::1
sub NS ns1.example.net.
";

/// The number of updates between two comparisons of the whole zones.
const TRANSFER_INTERVAL: u32 = 100;

/// The response codes that a run must have compared.
const EXPECTED_CODES: [ResponseCode; 8] = [
    ResponseCode::NoError,
    ResponseCode::FormErr,
    ResponseCode::NXDomain,
    ResponseCode::YXDomain,
    ResponseCode::YXRRSet,
    ResponseCode::NXRRSet,
    ResponseCode::NotAuth,
    ResponseCode::NotZone,
];

/// The two servers that are compared.
struct ServerPair {
    portolan: UpdateServer,
    bind: TransferPeer,
}

#[test]
#[ignore = "needs cpu-time, bind, dig"]
fn random_updates_have_the_same_results_as_in_bind() -> anyhow::Result<()> {
    let setting = |name, default| std::env::var(name).map_or(Ok(default), |it| it.parse::<u32>());
    let cases = setting("UPDATE_CASES", 400)?;
    let seed = setting("UPDATE_SEED", 1)?;
    let servers = ServerPair {
        portolan: UpdateServer::seeded(SEED_ZONE)?,
        bind: TransferPeer::dynamic_primary(SEED_ZONE)?,
    };
    servers.compare_zones()?;
    let mut generator = UpdateGenerator::new(seed);
    let mut counts = BTreeMap::<u16, u32>::new();
    for case in 1..=cases {
        let update = generator.next_update();
        println!("{case}: {}", update.description.join("; "));
        let context = || format!("seed {seed}, update {case}");
        let rcode = servers.compare_update(&update).with_context(context)?;
        *counts.entry(rcode.into()).or_default() += 1;
        if case.is_multiple_of(TRANSFER_INTERVAL) || case == cases {
            servers.compare_zones().with_context(context)?;
        }
    }
    println!("updates by response code: {counts:?}");
    for code in EXPECTED_CODES {
        ensure!(
            counts.contains_key(&code.into()),
            "too few updates: none got {code:?}"
        );
    }
    Ok(())
}

impl ServerPair {
    /// Sends an update to both servers, and compares their response codes and then their answers
    /// for the RRsets that the update names.
    fn compare_update(&self, update: &RandomUpdate) -> anyhow::Result<ResponseCode> {
        let portolan = self.portolan.addr();
        let bind = self.bind.addr();
        let ours = update.message.send(DnsClient::udp(portolan))?;
        let theirs = send_to_bind(bind, update)?;
        ensure!(
            ours.rcode == theirs,
            "BIND responds {theirs:?}, Portolan {ours:?}"
        );
        for (name, rtype) in &update.rrsets {
            let ours = rrset(portolan, name, rtype)?;
            let theirs = rrset(bind, name, rtype)?;
            ensure!(
                ours == theirs,
                "{name} {rtype}: BIND answers {theirs:?}, Portolan {ours:?}"
            );
        }
        Ok(theirs)
    }

    /// Waits until both servers transfer the same records.
    fn compare_zones(&self) -> anyhow::Result<()> {
        let theirs = eventually(|| zone(self.bind.addr()))?;
        eventually(|| {
            let ours = zone(self.portolan.addr())?;
            let missing: Vec<_> = theirs.difference(&ours).collect();
            let extra: Vec<_> = ours.difference(&theirs).collect();
            ensure!(
                ours == theirs,
                "only in BIND: {missing:#?}\nonly in Portolan: {extra:#?}"
            );
            Ok(())
        })
    }
}

/// Sends an update to BIND. Its signature is not verified, because BIND does not sign the response
/// to a message that it cannot parse.
fn send_to_bind(server: SocketAddr, update: &RandomUpdate) -> anyhow::Result<ResponseCode> {
    let mut message = update.message.encode()?;
    sign(&mut message, "xfr")?;
    let response = DnsClient::udp(server)
        .exchange(&message)?
        .context("BIND does not respond")?;
    let flags = response.get(3).context("the response has no header")?;
    Ok(ResponseCode::from_low(flags & 0x0f))
}

/// Returns the TTLs and values that a server answers for a name and a type, without a serial.
fn rrset(server: SocketAddr, name: &str, rtype: &str) -> anyhow::Result<BTreeSet<(u32, String)>> {
    let name = absolute(name);
    let rtype = record_type(rtype)?;
    let response = DnsClient::udp(server).query(&name, rtype)?;
    let is_wanted = |record: &&Record| {
        record.record_type() == rtype && record.name.to_ascii().eq_ignore_ascii_case(&name)
    };
    let values = response
        .answers
        .iter()
        .filter(is_wanted)
        .map(|record| match &record.data {
            RData::SOA(soa) => (record.ttl, format!("{} {}", soa.mname, soa.refresh)),
            data => (record.ttl, data.to_string().to_lowercase()),
        })
        .collect();
    Ok(values)
}

/// Transfers the zone, and returns its records in lower case and without the serial.
fn zone(server: SocketAddr) -> anyhow::Result<BTreeSet<String>> {
    let records = transfer(server, &[])?
        .into_iter()
        .map(|record| {
            let mut fields: Vec<_> = record.split(' ').collect();
            if let [_, _, _, "SOA", _, _, serial, ..] = fields.as_mut_slice() {
                *serial = "-";
            }
            fields.join(" ").to_lowercase()
        })
        .collect();
    Ok(records)
}
