//! Tests of explanations for directives that rewrite queries or filter containers.

use anyhow::ensure;
use portolan_proto::Rtype;
use portolan_testkit::upstream::ReplyBuilder;

use super::fixture::EngineFixture;
use super::lists::api_get;
use super::zones::ZONE;
use crate::dns::upstream::ScriptedUpstream;
use crate::observe::explain::await_explanation;
use crate::server::TestServer;

#[test]
fn a_dns64_address_is_explained_with_its_owner_and_not_counted() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "app.example.org");
    let lines = "dns64 {\nallow_ipv4\n}\nprometheus 127.0.0.1:@metrics";
    let server = engine.serve(lines, &[])?;
    let question = "name=app.example.org&type=AAAA";
    let expected =
        "app.example.org is 64:ff9b::c000:20a. The answer comes from container web on this host.";
    await_explanation(server.ports.health, question, "known", expected)?;
    let steps = &api_get(&server, &format!("explain?{question}"))?["steps"];
    ensure!(steps.to_string().contains("translates"), "{steps}");
    ensure!(server.metric("coredns_dns64_requests_translated_total")? == 0.0);
    Ok(())
}

#[test]
fn all_lines_of_rewrite_are_one_step() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    let lines = "rewrite name a.test b.test\nrewrite name c.test d.test";
    let server = engine.serve(lines, &[])?;
    let steps = &api_get(&server, "explain?name=c.test")?["steps"];
    ensure!(
        steps[0]["text"] == "rewrites the name to d.test.",
        "{steps}"
    );
    ensure!(steps[0]["written"] == "Corefile:10, Corefile:11", "{steps}");
    ensure!(steps[1]["step"] == "docker-cluster", "{steps}");
    Ok(())
}

#[test]
fn the_template_that_answers_is_named() -> anyhow::Result<()> {
    let corefile = ".:@dns {\nhealth 127.0.0.1:@health\n\
                    template IN A one.example\n\
                    template IN A two.example {\nanswer \"{{ .Name }} 60 IN A 192.0.2.2\"\n}\n\
                    template IN A three.example\n}";
    let server = TestServer::start_with(corefile, |launch, _| launch)?;
    let explanation = api_get(&server, "explain?name=two.example")?;
    ensure!(
        explanation["steps"][0]["written"] == "Corefile:4",
        "{explanation}"
    );
    let text = explanation.to_string();
    ensure!(text.contains("template (Corefile:4)"), "{text}");
    ensure!(!text.contains("Corefile:3"), "{text}");
    Ok(())
}

#[test]
fn a_cause_refers_to_the_rewritten_name() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run("web", "web.home.arpa");
    let server = engine.serve("rewrite name suffix .lan .home.arpa answer auto", &[])?;
    let found = "web.lan is 192.0.2.10. The answer comes from container web on this host. \
                 web.lan is rewritten to web.home.arpa.";
    await_explanation(server.ports.health, "name=web.lan", "known", found)?;
    for (query, title) in [
        ("name=webb.lan", "webb.home.arpa is not a local name."),
        ("name=web.lan&type=AAAA", "web.lan has no AAAA record."),
    ] {
        let explanation = api_get(&server, &format!("explain?{query}"))?;
        ensure!(explanation["title"] == title, "{explanation}");
    }
    Ok(())
}

#[test]
fn an_alias_into_another_block_is_not_a_rewrite() -> anyhow::Result<()> {
    let corefile = "example.org:@dns {\nhealth 127.0.0.1:@health\nfile db\n}\n\
                    .:@dns {\nloadbalance\nhosts /dev/null {\n192.0.2.7 cdn.example.net\n}\n}";
    let zone = format!("{ZONE}shop CNAME cdn.example.net.\n");
    let server = TestServer::start_with(corefile, |launch, _| launch.file("db", &zone))?;
    let explanation = api_get(&server, "explain?name=shop.example.org")?;
    let text = "The answer comes from the zone example.org (Corefile:3). Clients get 192.0.2.7.";
    ensure!(explanation["text"] == text, "{explanation}");
    Ok(())
}

#[test]
fn a_resolved_query_goes_on_with_the_local_names_and_the_other_blocks() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::start(|query| {
        let reply = ReplyBuilder::to(query);
        if query.qname.as_wire().starts_with(b"\x04keys") {
            let gate = b"\x04gate\x07example\x03net\0";
            reply.answer(Rtype::CNAME, 60, gate).send()
        } else if query.qtype == Rtype::A {
            reply.a([203, 0, 113, 4], 60).send()
        } else {
            reply.soa(60, 60).send()
        }
    })?;
    let corefile = format!(
        "example.org:@dns {{\nhealth 127.0.0.1:@health\nfile db\ndns64 {{\nallow_ipv4\n}}\n}}
         .:@dns {{
             rewrite cname exact gate.example.net gate.example.net
             hosts /dev/null {{\n192.0.2.7 gate.example.net\nfallthrough\n}}
             forward . {}
         }}",
        upstream.addr()
    );
    let zone = format!("{ZONE}shop CNAME cdn.example.net.\n");
    let server = TestServer::start_with(&corefile, |launch, _| launch.file("db", &zone))?;
    for (query, address) in [
        ("name=keys.example.net", "192.0.2.7"),
        ("name=shop.example.org&type=AAAA", "64:ff9b::cb00:7104"),
    ] {
        let explanation = api_get(&server, &format!("explain?{query}&resolve=true"))?;
        let last = explanation["records"][1].as_str().unwrap_or_default();
        ensure!(last.ends_with(address), "{explanation}");
    }
    Ok(())
}

#[test]
fn a_container_excluded_by_the_only_filter_is_a_cause() -> anyhow::Result<()> {
    let engine = EngineFixture::start()?;
    engine.run_with("db", &[("tier", "data")]);
    let server = engine.serve_with("names {container}.example.org\nonly tier=web", "", &[])?;
    await_explanation(
        server.ports.health,
        "name=db.example.org",
        "not_selected",
        "db.example.org is not a local name. Container db has this name, but the \"only\" filter \
         excludes it. Clients get no answer. -> Change its label tier, or \"only\" in \
         docker-cluster (Corefile:4).",
    )?;
    Ok(())
}
