//! Compares answers with those that BIND gives from the same zone.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use portolan_proto::{DecodedReply, Flags, Message, Name, Rtype};
use portolan_testkit::client::{DnsClient, DnsTcpConnection};
use portolan_testkit::{program, servers};
use portolan_zone::{InputFile, Zone, ZoneQuery};

use crate::{APEX, directory};

/// The options of BIND. Like this crate, it omits optional authority records.
const OPTIONS: &str = "minimal-responses no-auth; zero-no-soa-ttl no;";

const ZONE_STATEMENT: &str = r#"zone "example.org" {
    type primary; file "zone.db"; check-names ignore; check-integrity no;
};"#;

/// The record types to query.
const TYPES: [&str; 15] = [
    "A",
    "AAAA",
    "CNAME",
    "DNAME",
    "DS",
    "HTTPS",
    "MX",
    "NS",
    "NSEC",
    "NSEC3",
    "PTR",
    "SOA",
    "SRV",
    "TXT",
    "TYPE65280",
];

#[test]
#[ignore = "needs bind"]
fn answers_are_those_of_bind() -> anyhow::Result<()> {
    let text = std::fs::read_to_string(directory().join("answers.db"))?;
    let count = compare(&text, false)?;
    ensure!(count > 2_000, "only {count} questions");
    Ok(())
}

#[test]
#[ignore = "needs bind"]
fn answers_from_a_signed_zone_are_those_of_bind() -> anyhow::Result<()> {
    compare_signed(&[])
}

#[test]
#[ignore = "needs bind"]
fn answers_with_nsec3_are_those_of_bind() -> anyhow::Result<()> {
    compare_signed(&["-3", "-", "-H", "0"])
}

#[test]
#[ignore = "needs bind"]
fn answers_with_salted_nsec3_and_opt_out_are_those_of_bind() -> anyhow::Result<()> {
    compare_signed(&["-3", "aabbccdd", "-H", "5", "-A"])
}

/// Signs the zone with these options of `dnssec-signzone`, and compares the answers with DO.
fn compare_signed(options: &[&str]) -> anyhow::Result<()> {
    let work_dir = tempfile::TempDir::new()?;
    let run = |program: &str, arguments: &[&str]| {
        let mut command = Command::new(program::find(program)?);
        let output = command
            .current_dir(work_dir.path())
            .args(arguments)
            .output()?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        ensure!(output.status.success(), "{program}: {stderr}");
        anyhow::Ok(())
    };
    let file = directory().join("answers.db");
    let file = file.to_str().context("a path")?;
    run("dnssec-keygen", &["-q", "-a", "13", APEX])?;
    run(
        "dnssec-signzone",
        &[options, &["-S", "-z", "-o", APEX, "-f", "signed", file]].concat(),
    )?;
    let text = std::fs::read_to_string(work_dir.path().join("signed"))?;
    compare(&text, true)?;
    Ok(())
}

/// Sends the same queries to BIND and to this crate, and compares the answers. Returns the number
/// of queries.
fn compare(text: &str, dnssec_ok: bool) -> anyhow::Result<usize> {
    let apex: Name = APEX.parse()?;
    let source = InputFile {
        name: Path::new("zone.db").to_string_lossy().into(),
        octets: text.as_bytes().to_vec(),
    };
    let zone = Zone::read(&apex, source, &mut |_, path| Err(path.to_owned()))?.zone;
    let named = servers::bind()
        .options(OPTIONS)
        .config(ZONE_STATEMENT)
        .file("zone.db", text)
        .start()?;
    let mut connection = DnsClient::tcp(named.addr).connect()?;
    let mut wrong = Vec::new();
    let names = names(&zone)?;
    for qname in &names {
        for qtype in TYPES {
            let qtype: Rtype = qtype.parse()?;
            let expected = query_bind(&mut connection, qname, qtype, dnssec_ok)?;
            let question = ZoneQuery {
                qname,
                qtype,
                dnssec_ok,
                has_closer_zone: &|_| false,
            };
            let answer = zone.answer(question).context("the name is in the zone")?;
            let found = reply_lines(&answer.reply);
            let expected = reply_lines(&expected);
            // BIND omits glue from the additional section of MX answers; clients would query it
            // next.
            let is_glue = |line: &&String| qtype == Rtype::MX && line.starts_with("Additional ");
            let more: Vec<_> = found
                .difference(&expected)
                .filter(|line| !is_glue(line))
                .collect();
            if !more.is_empty() || !expected.is_subset(&found) {
                let less: Vec<_> = expected.difference(&found).collect();
                wrong.push(format!("{qname} {qtype}: {more:#?} not {less:#?}"));
            }
        }
    }
    let first = wrong.get(..5).unwrap_or(&wrong).join("\n");
    ensure!(wrong.is_empty(), "{} wrong: {first}", wrong.len());
    Ok(names.len() * TYPES.len())
}

/// Returns the names of a zone, their ancestors, and some names that do not exist.
fn names(zone: &Zone) -> anyhow::Result<BTreeSet<Name>> {
    let mut names = BTreeSet::new();
    for (owner, _) in zone.rrsets() {
        for label in ["", "x.", "0.", "zz.", "x.y.", "*."] {
            let mut name = Some(format!("{label}{owner}").parse::<Name>()?);
            while let Some(above) = name.filter(|name| name.is_within(zone.apex())) {
                name = above.parent();
                names.insert(above);
            }
        }
    }
    Ok(names)
}

fn query_bind(
    connection: &mut DnsTcpConnection,
    qname: &Name,
    qtype: Rtype,
    dnssec_ok: bool,
) -> anyhow::Result<DecodedReply> {
    let mut query = b"\0\x01\0\0\0\x01\0\0\0\0\0\x01".to_vec();
    query.extend_from_slice(qname.as_wire());
    query.extend_from_slice(&qtype.0.to_be_bytes());
    query.extend_from_slice(b"\0\x01\0\0\x29\x10\0\0\0");
    query.extend_from_slice(&[if dnssec_ok { 0x80 } else { 0 }, 0, 0, 0]);
    connection.send(&query)?;
    let response = connection.receive()?.context("the connection was closed")?;
    Ok(DecodedReply::from_message(&Message::parse(response)?))
}

/// Formats a reply as a set of lines, so that the order of records does not matter.
fn reply_lines(reply: &DecodedReply) -> BTreeSet<String> {
    let records = reply.records.iter().map(|record| {
        let rdata = record.rdata.to_ascii_lowercase().escape_ascii().to_string();
        let section = record.section;
        let owner = &record.owner;
        format!(
            "{section:?} {owner} {} {} {rdata}",
            record.ttl, record.rtype
        )
    });
    let head = format!("{} {}", reply.rcode, reply.flags.has(Flags::AUTHORITATIVE));
    records.chain([head]).collect()
}
