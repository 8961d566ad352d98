//! An alias gives what a query for its target gives.

use std::net::IpAddr;

use anyhow::ensure;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::RecordType;
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::eventually;

use super::upstream::ScriptedUpstream;
use crate::console::lists::api_get;
use crate::docker::fake::FakeEngine;
use crate::server::TestServer;

/// The client that `acl` and `view` single out.
const GUEST: [u8; 4] = [127, 0, 0, 2];

const OWNER: [u8; 4] = [127, 0, 0, 1];

/// The targets, each with the address that the owner and the guest get for it.
const TARGETS: [(&str, &str, &str); 9] = [
    ("nas.home.arpa", "10.0.0.1", "10.0.0.1"),
    ("www.example.net", "192.0.2.1", "192.0.2.1"),
    ("nas.lan", "10.0.0.2", "10.0.0.2"),
    // The block of the alias has this name too, but does not get its queries.
    ("twice.lan", "10.0.0.3", "10.0.0.3"),
    ("old.home.arpa", "10.0.0.1", "10.0.0.1"),
    ("x.made.home.arpa", "10.0.0.4", "10.0.0.4"),
    ("secret.home.arpa", "10.0.0.5", ""),
    ("portal.site.example", "10.0.0.6", "10.0.0.7"),
    ("nas.private.example", "10.0.0.8", ""),
];

#[test]
fn the_target_goes_through_its_own_block_with_or_without_a_zone() -> anyhow::Result<()> {
    for zone in ["", "zone other.example"] {
        let upstream = ScriptedUpstream::answering(300)?;
        let engine = engine_with_aliases(TARGETS.map(|(target, ..)| target))?;
        let site = start(&format!(
            "lan:@dns {{; hosts {{; 10.0.0.2 nas.lan; 10.0.0.3 twice.lan; }}; }}
             site.example:@dns {{
                 view guests {{; expr client_ip() == '127.0.0.2'; }}
                 hosts {{; 10.0.0.7 portal.site.example; }}
             }}
             site.example:@dns {{; hosts {{; 10.0.0.6 portal.site.example; }}; }}
             private.example:@dns {{
                 acl {{; block net 127.0.0.2; }}
                 hosts {{; 10.0.0.8 nas.private.example; }}
             }}
             .:@dns {{
                 {zone}
                 acl secret.home.arpa {{; block net 127.0.0.2; }}
                 rewrite name exact old.home.arpa nas.home.arpa
                 template IN A made.home.arpa {{; answer \"{{{{ .Name }}}} 60 IN A 10.0.0.4\"; }}
                 hosts {{
                     10.0.0.1 nas.home.arpa
                     10.0.0.5 secret.home.arpa
                     10.9.9.9 twice.lan old.home.arpa x.made.home.arpa portal.site.example
                     fallthrough
                 }}
                 {}
                 forward . {}
                 cache
             }}",
            docker_cluster(&engine),
            upstream.addr()
        ))?;
        for (target, for_owner, for_guest) in TARGETS {
            for (client, expected) in [(OWNER, for_owner), (GUEST, for_guest)] {
                // The second query of a forwarded name is answered from the cache.
                for name in [alias_of(target), alias_of(target), target.to_owned()] {
                    let response = ask(&site, client, &name)?;
                    ensure!(
                        addresses(&response) == expected,
                        "{zone} {client:?}: {response}"
                    );
                }
            }
        }
    }
    Ok(())
}

#[test]
fn a_template_s_alias_is_followed_in_the_same_way() -> anyhow::Result<()> {
    let site = start(
        "lan:@dns {; hosts {; 10.0.0.2 nas.lan; }; }
         .:@dns {
             template IN A files.example {; answer \"{{ .Name }} 60 IN CNAME nas.lan\"; }
             template IN A apps.example {; answer \"{{ .Name }} 60 IN CNAME proxy.apps.example\"; }
             hosts {; 10.0.0.1 proxy.apps.example; }
         }",
    )?;
    // The second template matches its own target.
    for (name, expected) in [
        ("files.example", "10.0.0.2"),
        ("wiki.apps.example", "10.0.0.1"),
    ] {
        let response = ask(&site, OWNER, name)?;
        ensure!(
            response.answers.len() == 2 && addresses(&response) == expected,
            "{response}"
        );
    }
    Ok(())
}

#[test]
fn a_block_with_a_zone_leaves_a_target_in_no_block_to_the_client() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(300)?;
    let engine = engine_with_aliases(["www.example.net"])?;
    let site = start(&format!(
        "home.arpa:@dns {{; zone; {}; forward . {}; }}",
        docker_cluster(&engine),
        upstream.addr()
    ))?;
    eventually(|| {
        let response = ask(&site, OWNER, &alias_of("www.example.net"))?;
        ensure!(response.answers.len() == 1, "{response}");
        ensure!(addresses(&response).is_empty(), "{response}");
        Ok(())
    })
}

#[test]
fn a_target_in_no_block_is_forwarded_unless_a_view_keeps_it_from_the_client() -> anyhow::Result<()>
{
    let upstream = ScriptedUpstream::answering(300)?;
    let engine = engine_with_aliases(["www.example.net", "nas.lan"])?;
    let site = start(&format!(
        "lan:@dns {{; view owner {{; expr client_ip() == '127.0.0.1'; }}; \
         hosts {{; 10.0.0.2 nas.lan; }}; }}
         home.arpa:@dns {{; {}; forward . {}; }}",
        docker_cluster(&engine),
        upstream.addr()
    ))?;
    for (client, target, expected) in [
        (GUEST, "www.example.net", "192.0.2.1"),
        (OWNER, "nas.lan", "10.0.0.2"),
        (GUEST, "nas.lan", ""),
    ] {
        let response = ask(&site, client, &alias_of(target))?;
        ensure!(addresses(&response) == expected, "{response}");
    }
    Ok(())
}

#[test]
fn the_block_of_a_domain_denies_a_target_and_one_for_all_names_leaves_it_to_the_client()
-> anyhow::Result<()> {
    let engine = engine_with_aliases(["gone.lan", "www.example.net"])?;
    let site = start(&format!(
        "lan:@dns {{; hosts {{; 10.0.0.2 nas.lan; unknown_action nxdomain; }}; }}
         .:@dns {{; docker-cluster {{; {}; host_ip 192.0.2.5; unknown_action nxdomain; }}; }}",
        engine.property()
    ))?;
    for (target, expected) in [
        ("gone.lan", ResponseCode::NXDomain),
        ("www.example.net", ResponseCode::NoError),
    ] {
        let response = ask(&site, OWNER, &alias_of(target))?;
        ensure!(
            response.metadata.response_code == expected && response.answers.len() == 1,
            "{response}"
        );
    }
    Ok(())
}

#[test]
fn a_loop_through_two_blocks_ends_and_a_blocked_target_resolves() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(300)?;
    let engine = engine_with_aliases(["loop.lan", "ads.example.net"])?;
    let site = start(&format!(
        "lan:@dns {{; template IN A {{; answer \"{{{{ .Name }}}} 60 IN CNAME {}\"; }}; }}
         example.net:@dns {{; blocklist {{; deny ads.example.net; }}; forward . {}; }}
         .:@dns {{; {}; }}",
        alias_of("loop.lan"),
        upstream.addr(),
        docker_cluster(&engine)
    ))?;
    let response = ask(&site, OWNER, &alias_of("loop.lan"))?;
    ensure!(
        response.metadata.response_code == ResponseCode::ServFail,
        "{response}"
    );
    eventually(|| {
        ensure!(addresses(&ask(&site, OWNER, "ads.example.net")?) != "192.0.2.1");
        Ok(())
    })?;
    let response = ask(&site, OWNER, &alias_of("ads.example.net"))?;
    ensure!(addresses(&response) == "192.0.2.1", "{response}");
    Ok(())
}

#[test]
fn explain_shows_the_steps_of_the_alias_and_the_answer_of_its_target() -> anyhow::Result<()> {
    let engine = engine_with_aliases(["x.made.example"])?;
    let site = start(&format!(
        ".:@dns {{
             health 127.0.0.1:@health
             template IN A made.example {{; answer \"{{{{ .Name }}}} 60 IN A 10.0.0.4\"; }}
             {}
         }}",
        docker_cluster(&engine)
    ))?;
    let name = alias_of("x.made.example");
    site.ports.await_address(&name, [10, 0, 0, 4])?;
    let explanation = api_get(&site, &format!("explain?name={name}"))?;
    let answering: Vec<_> = explanation["steps"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|step| step["result"] == "answers")
        .map(|step| &step["step"])
        .collect();
    ensure!(answering == ["docker-cluster"], "{explanation:#}");
    ensure!(
        explanation.to_string().contains("10.0.0.4"),
        "{explanation:#}"
    );
    Ok(())
}

/// Starts a server with a Corefile in which a semicolon ends a line.
fn start(corefile: &str) -> anyhow::Result<TestServer> {
    TestServer::start(&corefile.replace(';', "\n"))
}

fn engine_with_aliases<const N: usize>(targets: [&str; N]) -> anyhow::Result<FakeEngine> {
    let engine = FakeEngine::in_temp_dir()?;
    for target in targets {
        let alias = alias_of(target);
        let container = FakeContainer::new(&alias, "joyride.host.name", &alias);
        engine
            .control()
            .run(container.with("portolan.target", target));
    }
    Ok(engine)
}

fn docker_cluster(engine: &FakeEngine) -> String {
    format!(
        "docker-cluster {{; {}; host_ip 192.0.2.5; fallthrough; }}",
        engine.property()
    )
}

fn alias_of(target: &str) -> String {
    format!("to-{}.home.arpa", target.replace('.', "-"))
}

fn ask(site: &TestServer, client: [u8; 4], name: &str) -> anyhow::Result<Message> {
    site.udp()
        .source(IpAddr::from(client))
        .query(name, RecordType::A)
}

fn addresses(response: &Message) -> String {
    let addresses: Vec<String> = response
        .answers
        .iter()
        .filter(|record| record.record_type() == RecordType::A)
        .map(|record| record.data.to_string())
        .collect();
    addresses.join(" ")
}
