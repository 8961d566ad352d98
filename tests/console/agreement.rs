//! Tests that explanations agree with the responses that clients receive.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::UdpSocket;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, Query};
use portolan_proto::Rcode;
use portolan_testkit::random::{SeededRng, case_count};
use portolan_testkit::wait::TEST_TIMEOUT;

use super::fixture::EngineFixture;
use super::lists::api_get;
use super::zones::ZONE;
use crate::dns::upstream::ScriptedUpstream;

/// Directives that treat clients and zones differently.
const LINES: &str = "acl example.com {
        block net 127.0.0.3
    }
    hosts {
        192.0.2.7 nas.example.org nas.example.net both.example.net both.example.org
        fallthrough
    }
    file db example.org
    forward . UPSTREAM {
        allow_from 127.0.0.1/32 127.0.0.3/32
    }";

/// The leading labels of the generated query names.
const NAME_PREFIXES: [&str; 12] = [
    "nas.",
    "both.",
    "app.",
    "x.apps.",
    "apps.",
    "a.b.apps.",
    "cdn.",
    "www.",
    "mail.",
    "a.sub.",
    "nobody.",
    "",
];

/// The zones of the generated query names.
const ZONES: [&str; 4] = ["example.org.", "example.net.", "example.com.", "invalid."];

#[test]
fn an_explanation_agrees_with_the_answer_to_each_random_query() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
    let names =
        ["app", "*.apps", "both", "mail"].map(|it| format!("{it}.example.org,{it}.example.net"));
    engine.run("web", &names.join(","));
    engine.run_with(
        "cdn",
        &[
            ("joyride.host.name", "cdn.example.org,cdn.example.net"),
            ("portolan.target", "far.example.edu"),
        ],
    );
    let lines = LINES.replace("UPSTREAM", &upstream.addr().to_string());
    let server = engine.serve(&lines, &[("db", ZONE)])?;
    server
        .ports
        .await_address("app.example.org", [192, 0, 2, 10])?;
    let mut random = SeededRng::new(1);
    let mut explained = BTreeMap::new();
    let (rounds, min_questions) = case_count((250, 170), (10_000, 850));
    for round in 0..rounds {
        let mut name = [random.pick(&NAME_PREFIXES), random.pick(&ZONES)].concat();
        // Make some names unique, but not all, because each new query costs an API request.
        if round % 32 == 0 {
            name = format!("n{round}.{name}");
        }
        let qtype = random.pick(&["A", "AAAA", "CNAME", "TXT"]);
        let client = random.pick(&["127.0.0.1", "127.0.0.2", "127.0.0.3"]);
        let path = format!("explain?name={name}&type={qtype}&client={client}&resolve=true");
        let explanation = match explained.entry(path.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => vacant.insert(api_get(&server, &path)?),
        };
        let mut query = Message::query();
        query.metadata.recursion_desired = true;
        query.add_query(Query::query(name.parse()?, qtype.parse()?));
        let socket = UdpSocket::bind((client, 0))?;
        socket.connect(server.ports.server())?;
        socket.set_read_timeout(Some(TEST_TIMEOUT))?;
        socket.send(&query.to_vec()?)?;
        let mut buffer = [0; 512];
        let length = socket.recv(&mut buffer).context(path)?;
        let response = Message::from_vec(&buffer[..length])?;

        let rcode = Rcode(response.metadata.response_code.into()).to_string();
        let answered: BTreeSet<_> = response.answers.iter().map(|it| it.to_string()).collect();
        let records: BTreeSet<String> = serde_json::from_value(explanation["records"].clone())?;
        ensure!(
            explanation["rcode"] == *rcode && records == answered,
            "{explanation}\n{rcode} {answered:?}"
        );
    }
    ensure!(
        explained.len() > min_questions,
        "{} questions",
        explained.len()
    );
    Ok(())
}
