//! Tests of names that exist both locally and in public DNS, and of how `explain` reports them.

use anyhow::{Context as _, ensure};
use hickory_proto::rr::RecordType;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::client::DnsClient;
use portolan_testkit::upstream::ReplyBuilder;

use super::fixture::EngineFixture;
use super::lists::api_get;
use crate::cli::fixture::run;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::explain::{
    await_explanation, {self},
};
use crate::server::TestServer;

const LOCAL: [u8; 4] = [192, 0, 2, 10];
const PUBLIC: [u8; 4] = [192, 0, 2, 1];

#[test]
fn a_deeper_name_leaves_no_gap_in_a_wildcard() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("proxy", "*.example.org");
    engine.run("api", "api.shop.example.org");
    let hosts = "hosts /dev/null {\n192.0.2.10 *.example.net api.shop.example.net\nfallthrough\n}";
    let server = engine.serve(hosts, &[])?;
    for name in [
        "shop.example.org",
        "www.shop.example.org",
        "shop.example.net",
    ] {
        // UDP takes the fast path, and TCP the general path.
        server.ports.await_address(name, LOCAL)?;
        let response = DnsClient::tcp(server.ports.server()).query(name, RecordType::A)?;
        ensure!(response.answers.len() == 1, "{response:?}");
        ensure!(api_get(&server, &format!("explain?name={name}"))?["cause"] == "wildcard");
    }
    Ok(())
}

#[test]
fn a_name_that_stops_a_wildcard_is_explained_and_the_remedy_works() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("proxy", "*.example.org");
    engine.run("git", "git.example.org");
    let server = engine.serve("", &[])?;
    server.ports.await_address("git.example.org", LOCAL)?;
    let explanation = api_get(&server, "explain?name=pages.git.example.org")?;
    let note = &explanation["near"][0];
    ensure!(note["cause"] == "deeper_name", "{explanation}");
    let remedy = "Add *.git.example.org to the label or the file that has *.example.org.";
    ensure!(note["remedy"] == remedy, "{note}");
    // A container gets other labels only by being replaced.
    engine.run("new-proxy", "*.example.org,*.git.example.org");
    server.ports.await_address("pages.git.example.org", LOCAL)?;
    Ok(())
}

#[test]
fn in_a_zone_the_deeper_name_is_the_cause() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("proxy", "*.example.org");
    engine.run("api", "api.shop.example.org");
    let server = engine.serve("zone example.org", &[])?;
    for (name, title, effect) in [
        (
            "shop.example.org",
            "shop.example.org has no A record.",
            "an empty answer",
        ),
        (
            "www.shop.example.org",
            "www.shop.example.org does not exist.",
            "NXDOMAIN",
        ),
    ] {
        let expected = format!(
            "{title} The zone example.org (Corefile:10) contains api.shop.example.org, so the \
             wildcard *.example.org does not cover {name} (RFC 4592). Clients get {effect}. -> Add \
             {name} to the label or the file that has *.example.org."
        );
        await_explanation(
            server.ports.health,
            &format!("name={name}"),
            "deeper_name",
            &expected,
        )?;
    }
    // The wildcard does match this name, but has no record of the type.
    ensure!(api_get(&server, "explain?name=x.example.org&type=MX")?["cause"] == "zone");
    Ok(())
}

#[test]
fn a_label_on_the_bare_domain_is_reported_as_hiding_public_records() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("site", "example.org,site.home.arpa,media");
    let upstream = ScriptedUpstream::start(|query| {
        ReplyBuilder::to(query)
            .answer(Rtype::MX, 60, &[0, 10, 0])
            .send()
    })?;
    let forward = format!("forward . {}", upstream.addr());
    let server = engine.serve_with("", &forward, &[])?;
    let remedy = "Add fallthrough to docker-cluster (Corefile:4) to have other types forwarded.";
    let expected = format!(
        "example.org has no MX record. The name has only A records. Queries for a local name are \
         not forwarded, so any MX record in the public zone is hidden. -> {remedy}"
    );
    await_explanation(
        server.ports.health,
        "name=example.org&type=MX",
        "other_type",
        &expected,
    )?;
    ensure!(api_get(&server, "explain?name=example.org")?["remedy"] == remedy);
    // These have no public records to hide, although `media` is also a top-level domain.
    for name in ["site.home.arpa", "media"] {
        let private = api_get(&server, &format!("explain?name={name}&type=MX"))?;
        ensure!(private["cause"] == "other_type", "{private}");
        ensure!(private["remedy"].is_null(), "{private}");
    }

    let server = engine.serve(&forward, &[])?;
    server.ports.await_address("example.org", LOCAL)?;
    let response = server.ports.client().query("example.org", RecordType::MX)?;
    ensure!(response.answers.len() == 1, "{response:?}");
    ensure!(api_get(&server, "explain?name=example.org")?["remedy"].is_null());
    Ok(())
}

#[test]
fn a_public_alias_of_a_local_name_is_explained() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("proxy", "ingress.example.org");
    let local: Name = "ingress.example.org".parse()?;
    let public: Name = "cdn.example.net".parse()?;
    let upstream = ScriptedUpstream::start(move |query| {
        let is_keys = query.qname.as_wire().starts_with(b"\x04keys");
        let target = if is_keys { &local } else { &public };
        let reply = ReplyBuilder::to(query).answer(Rtype::CNAME, 600, target.as_wire());
        reply.answer_of(target, Rtype::A, 600, &PUBLIC).send()
    })?;
    let server = engine.serve(&format!("cache\nforward . {}", upstream.addr()), &[])?;
    server.ports.await_address("ingress.example.org", LOCAL)?;
    let expected = "keys.example.org is 192.0.2.1. Its public CNAME leads to ingress.example.org, \
                    which is also a local name, with 192.0.2.10. The upstream has followed the \
                    CNAME, so the local name is not used. -> Make keys.example.org a local name \
                    too: add it to container proxy on this host, where ingress.example.org is \
                    defined.";
    let resolved =
        explain::fetch_explanation(server.ports.health, "name=keys.example.org&resolve=true")?;
    ensure!(
        resolved == ("public_alias".to_owned(), expected.to_owned()),
        "{resolved:?}"
    );
    server.ports.await_address("keys.example.org", PUBLIC)?;
    explain::check_shown(
        server.ports.health,
        "name=keys.example.org&resolve=true",
        expected,
    )?;
    let at = format!("portolan/{}", server.ports.dns);
    let cached = run(&["explain", "--json", "keys.example.org", "--at", &at], &[])?;
    ensure!(cached.stdout.contains("public_alias"), "{cached:?}");
    ensure!(api_get(&server, "explain?name=www.example.org&resolve=true")?["cause"] == "forwarded");

    engine.run("remedy", "keys.example.org");
    server.ports.await_address("keys.example.org", LOCAL)
}

#[test]
fn a_refusal_is_attributed_to_the_upstream_or_the_directive_that_refused() -> anyhow::Result<()> {
    let upstream =
        ScriptedUpstream::start(|query| ReplyBuilder::to(query).rcode(Rcode::REFUSED).send())?;
    let upstream_address = upstream.addr();
    let lines = format!("forward example.net {upstream_address}\nforward . {upstream_address}");
    let engine = EngineFixture::start()?;
    let server = engine.serve(&lines, &[])?;
    let relayed = api_get(&server, "explain?name=www.example.org&resolve=true")?;
    ensure!(relayed["cause"] == "forwarded", "{relayed}");
    ensure!(
        relayed["text"] == "An upstream answered REFUSED.",
        "{relayed}"
    );

    let refused = api_get(&server, "explain?name=www.example.org&client=203.0.113.7")?;
    let remedy = "Add \"allow_from local 203.0.113.7/32\" to forward (Corefile:11).";
    ensure!(refused["remedy"] == remedy, "{refused}");
    for (explanation, last) in [(relayed, "answers"), (refused, "decides")] {
        let results = [1, 2].map(|at| &explanation["steps"][at]["result"]);
        ensure!(results == ["skipped", last], "{explanation}");
    }
    Ok(())
}

#[test]
fn the_recipe_keeps_one_name_public_below_a_local_wildcard() -> anyhow::Result<()> {
    let page = include_str!("../../docs/guides/recipes.md");
    let (_, section) = page
        .split_once("## A public name below")
        .context("no recipe")?;
    let (_, recipe) = crate::cli::check::examples(section)
        .into_iter()
        .next()
        .context("no Corefile")?;
    let engine = EngineFixture::start()?;
    let upstream = ScriptedUpstream::answering(60)?;
    engine.run("proxy", "*.example.org");
    let public_block = recipe
        .replace("{$DNS_PORT:53}", "@dns")
        .replace("{$BIND:0.0.0.0 ::}", "127.0.0.1")
        .replace(
            "{$UPSTREAMS:tls://9.9.9.9%dns.quad9.net}",
            &upstream.addr().to_string(),
        );
    ensure!(public_block.contains("forward . 127."), "{public_block}");
    let corefile = format!(
        ".:@dns {{\nbind 127.0.0.1\nhealth 127.0.0.1:@health\ndocker-cluster {{\n\
         docker_socket {}\nhost_ip 192.0.2.10\nfallthrough\n}}\n}}\n{public_block}",
        engine.host()
    );
    let server = TestServer::start(&corefile)?;
    server.ports.await_address("app.example.org", LOCAL)?;
    server.ports.await_address("www.example.org", PUBLIC)?;
    let status = api_get(&server, "status")?;
    ensure!(!status.to_string().contains("unreachable_"), "{status}");
    Ok(())
}
