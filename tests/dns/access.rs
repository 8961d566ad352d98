//! `acl` and `tsig` apply to every name that a response reveals.

use anyhow::ensure;
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::program::require;
use portolan_testkit::upstream::ReplyBuilder;

use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::dig;

const SECRET: &str = "10.6.6.6";

const KEY: &str = "ZXhhbXBsZS1leGFtcGxlLWV4YW1wbGUtZXhhbXBsZS0=";

const SOA: &str = "$TTL 60\n@ SOA ns admin 1 60 60 60 60\n@ NS ns\nns A 192.0.2.1\n";

const PUBLIC_ZONE: &str = "db.int A 10.6.6.6
inside CNAME db.int
twice CNAME inside
dname DNAME int.example.org.
forwarded CNAME games.example.
other CNAME db.example.com.
missing CNAME nothing.int
@ MX 10 db.int
";

/// Starts a server on which 127.0.0.2 is a guest, and example.com needs a signature.
fn start(upstream: &ScriptedUpstream) -> anyhow::Result<TestServer> {
    let corefile = format!(
        ".:@dns {{
    bind 127.0.0.1
    acl int.example.org games.example {{
        block net 127.0.0.2
    }}
    tsig {{
        secret key {KEY}
    }}
    file db.org example.org
    forward . {0}
    cache
}}
example.net:@dns {{
    bind 127.0.0.1
    forward . {0}
    cache
}}
example.com:@dns {{
    bind 127.0.0.1
    file db.com
    tsig {{
        secret key {KEY}
        require all
    }}
}}
",
        upstream.addr()
    );
    let server = TestServer::start_with(&corefile, |launch, _| {
        launch
            .file("db.org", &format!("{SOA}{PUBLIC_ZONE}"))
            .file("db.com", &format!("{SOA}db A {SECRET}\n"))
    })?;
    server.await_count("zone loaded", 2)?;
    server
        .ports
        .await_address("ns.example.org", [192, 0, 2, 1])?;
    Ok(server)
}

/// Starts an upstream at which every name is games.example, or an alias of it.
fn upstream() -> anyhow::Result<ScriptedUpstream> {
    let games: Name = "games.example".parse()?;
    ScriptedUpstream::start(move |query| {
        let mut reply = ReplyBuilder::to(query).rcode(Rcode::NOERROR);
        if query.qname.to_string() != games.to_string() {
            reply = reply.answer(Rtype::CNAME, 60, games.as_wire());
        }
        reply.answer_of(&games, Rtype::A, 60, &[10, 6, 6, 6]).send()
    })
}

#[test]
#[ignore = "needs dig"]
fn a_guest_gets_aliases_without_what_acl_denies() -> anyhow::Result<()> {
    require(&["dig"])?;
    let upstream = upstream()?;
    let server = start(&upstream)?;
    for (name, rtype, revealed) in [
        ("inside.example.org", "A", SECRET),
        ("twice.example.org", "A", SECRET),
        ("db.dname.example.org", "A", SECRET),
        ("forwarded.example.org", "A", SECRET),
        ("public.example", "A", SECRET),
        ("public.example.net", "A", SECRET),
        ("example.org", "MX", SECRET),
        ("missing.example.org", "A", "NXDOMAIN"),
    ] {
        // The guest queries both before and after the answer is cached.
        for (client, transport) in [
            ("127.0.0.2", "+notcp"),
            ("127.0.0.1", "+notcp"),
            ("127.0.0.2", "+notcp"),
            ("127.0.0.2", "+tcp"),
        ] {
            let output = dig(
                server.ports.server(),
                &["-b", client, transport, name, rtype],
            )?;
            ensure!(output.contains("ANSWER SECTION"), "{output}");
            ensure!(
                output.contains(revealed) == (client == "127.0.0.1"),
                "{client}: {output}"
            );
        }
    }
    Ok(())
}

#[test]
#[ignore = "needs dig"]
fn an_alias_into_a_zone_that_needs_tsig_is_followed_only_for_signed_queries() -> anyhow::Result<()>
{
    require(&["dig"])?;
    let upstream = upstream()?;
    let server = start(&upstream)?;
    let unsigned = dig(server.ports.server(), &["other.example.org"])?;
    ensure!(
        unsigned.contains("db.example.com.") && !unsigned.contains(SECRET),
        "{unsigned}"
    );
    let key = format!("hmac-sha256:key:{KEY}");
    let signed = dig(server.ports.server(), &["-y", &key, "other.example.org"])?;
    ensure!(signed.contains(SECRET), "{signed}");
    Ok(())
}
