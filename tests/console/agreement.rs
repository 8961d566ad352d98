//! Explanations beside what clients really get.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::collections::btree_map::Entry;
use std::net::UdpSocket;

use anyhow::Context as _;
use anyhow::ensure;
use hickory_proto::op::Message;
use hickory_proto::op::Query;
use portolan_proto::Rcode;
use portolan_testkit::process::PATIENCE;

use super::house::Engine;
use super::lists::told;
use super::zones::ZONE;
use crate::dns::upstream::Upstream;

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

/// What names begin with.
const FIRSTS: [&str; 12] = [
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

/// What they end with.
const ZONES: [&str; 4] = ["example.org.", "example.net.", "example.com.", "invalid."];

#[test]
fn an_explanation_agrees_with_the_answer_to_each_of_10_000_questions() -> anyhow::Result<()> {
    let (engine, upstream) = (Engine::start()?, Upstream::answering(60)?);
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
    let site = engine.serve(&lines, &[("db", ZONE)])?;
    site.ports
        .await_address("app.example.org", [192, 0, 2, 10])?;
    let (mut dice, mut explained) = (1, BTreeMap::new());
    for round in 0..10_000 {
        let mut name = [draw(&mut dice, &FIRSTS), draw(&mut dice, &ZONES)].concat();
        // Some names are asked once only. Not all: each new question costs a request.
        if round % 32 == 0 {
            name = format!("n{round}.{name}");
        }
        let qtype = draw(&mut dice, &["A", "AAAA", "CNAME", "TXT"]);
        let client = draw(&mut dice, &["127.0.0.1", "127.0.0.2", "127.0.0.3"]);
        let path = format!("explain?name={name}&type={qtype}&client={client}&resolve=true");
        let told = match explained.entry(path.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(told(&site, &path)?),
        };
        let mut query = Message::query();
        query.metadata.recursion_desired = true;
        query.add_query(Query::query(name.parse()?, qtype.parse()?));
        let socket = UdpSocket::bind((client, 0))?;
        socket.connect(site.ports.server())?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.send(&query.to_vec()?)?;
        let mut buffer = [0; 512];
        let length = socket.recv(&mut buffer).context(path)?;
        let response = Message::from_vec(&buffer[..length])?;

        let rcode = Rcode(response.metadata.response_code.into()).to_string();
        let answered: BTreeSet<_> = response.answers.iter().map(|it| it.to_string()).collect();
        let records: BTreeSet<String> = serde_json::from_value(told["records"].clone())?;
        ensure!(
            told["rcode"] == *rcode && records == answered,
            "{told}\n{rcode} {answered:?}"
        );
    }
    ensure!(explained.len() > 850, "{} questions", explained.len());
    Ok(())
}

/// One of some words, by a linear congruential generator with Knuth's numbers.
fn draw(dice: &mut u64, words: &[&'static str]) -> &'static str {
    *dice = dice
        .wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407);
    words[usize::try_from(*dice >> 33).unwrap_or_default() % words.len()]
}
