//! Tests that this server gives the same answers as the real resolvers that it forwards to.
//!
//! Knot DNS serves zones with names and records of every kind: unsigned, signed, and with
//! signatures that do not validate. Unbound and BIND resolve them. Each query is sent both to the
//! resolver and to this server: with a cold and a warm cache, over UDP and TCP, and without a
//! cache.
//!
//! These must match: the response code, all flags, the question including its case, all records of
//! all sections, the presence of an OPT record, its DO bit, and the extended errors. These are not
//! compared: the order of records, the case of owner names (RFC 4343), and the EDNS payload size.
//! Other permitted differences are listed with their reasons in `ComparisonSetup::expected`.
//!
//! The queries are generated from a seed. Set `COMPARISON_SEED=7` for a different set.

mod cases;
mod parsed;
mod test_zones;

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::time::Instant;

use anyhow::Context as _;
use cases::QueryCase;
use parsed::{ParsedRecord, ParsedResponse, RecordContent, TRUNCATED};
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::clock;

use super::named::validating_bind;
use super::router::DnsmasqRouter;
use super::unbound::Unbound;
use crate::server::TestServer;

const DEFAULT_SEED: u64 = 20_260_101;

/// The number of seconds by which two TTLs read at the same time may differ, because each server
/// starts counting at a different moment.
const TTL_TOLERANCE_SECS: u64 = 2;

/// The number of queries that are sent through a router.
const ROUTED_QUERY_COUNT: usize = 400;

/// The size in bytes of the largest datagram that this server sends.
const MAX_UDP_SIZE: usize = 1232;

/// The sections of a response.
const SECTIONS: [&str; 3] = ["answer", "authority", "additional"];

const AUTHENTIC_DATA: u16 = 0x0020;

/// The mask of the response code in the header flags.
const RCODE_MASK: u16 = 0x000f;

const SERVFAIL: u16 = 2;

const NXDOMAIN: u16 = 3;

const RRSIG: u16 = 46;

/// Extended error: DNSSEC validation failed.
const BOGUS: u16 = 6;

/// Extended error: a key of the zone is missing.
const DNSKEY_MISSING: u16 = 9;

/// Extended error: the failure was served from a cache.
const CACHED_ERROR: u16 = 13;

/// The reference resolver, which is also this server's upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReferenceResolver {
    Unbound,
    Bind,
}

/// The way this server is deployed in front of the reference resolver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DeploymentMode {
    /// Forwarding without a cache.
    Uncached,
    /// Forwarding with a cache.
    Cached,
    /// Forwarding with a cache, queried through a dnsmasq router.
    Routed,
}

/// One combination of resolver, deployment and transport under which answers are compared.
struct ComparisonSetup {
    name: &'static str,
    resolver: ReferenceResolver,
    mode: DeploymentMode,
    /// The clients for the resolver and for this server, in that order.
    clients: [DnsClient; 2],
    /// A TCP client for fetching the resolver's untruncated answer. Set only for UDP setups.
    tcp_fallback: Option<DnsClient>,
    /// The time at which this server's cache started to fill.
    since: Instant,
}

/// A query for which this server's answer differs from the resolver's.
struct AnswerMismatch {
    /// The parts of the response that differ.
    what: Vec<&'static str>,
    /// The name of the setup.
    setup: String,
    case: QueryCase,
    /// The resolver's answer.
    theirs: ParsedResponse,
    /// This server's answer.
    ours: ParsedResponse,
}

#[test]
#[ignore = "needs knot, unbound"]
fn answers_of_unbound_are_unchanged_by_this_server() -> anyhow::Result<()> {
    let knot = test_zones::knot()?;
    let unbound = Unbound::validating(knot.addr(), &test_zones::keys(&knot)?)?;
    unbound.await_secure("ns.signed.test")?;
    unbound.await_secure("ns.hashed.test")?;
    compare(ReferenceResolver::Unbound, unbound.addr())
}

#[test]
#[ignore = "needs cpu-time, bind, knot"]
fn answers_of_bind_are_unchanged_by_this_server() -> anyhow::Result<()> {
    let knot = test_zones::knot()?;
    let named = validating_bind(knot.addr(), &test_zones::keys(&knot)?)?;
    compare(ReferenceResolver::Bind, named.addr)
}

#[test]
#[ignore = "needs dnsmasq, knot, unbound"]
fn a_router_gets_the_same_answers_through_this_server() -> anyhow::Result<()> {
    let knot = test_zones::knot()?;
    let unbound = Unbound::validating(knot.addr(), &test_zones::keys(&knot)?)?;
    unbound.await_secure("ns.signed.test")?;
    unbound.await_secure("ns.hashed.test")?;
    let server = TestServer::start(&format!(
        ".:@dns {{\n forward . {}\n cache\n}}\n",
        unbound.addr()
    ))?;
    // Disable dnsmasq's cache. With it, even two instances in front of the same resolver can
    // disagree, because CNAME targets may be missing or differ.
    let no_cache = ["--cache-size=0"];
    let direct = DnsmasqRouter::start(unbound.addr(), unbound.addr(), &no_cache)?;
    let through = DnsmasqRouter::start(server.addr(), server.addr(), &no_cache)?;

    let [udp, tcp] = direct.both();
    let whole = tcp;
    let [udp_through, tcp_through] = through.both();
    let since = clock();
    let setup = |name: &'static str, clients| ComparisonSetup {
        name,
        resolver: ReferenceResolver::Unbound,
        mode: DeploymentMode::Routed,
        clients,
        tcp_fallback: name.starts_with("UDP").then_some(whole),
        since,
    };
    let setups = [
        setup("UDP, router", [udp, udp_through]),
        setup("TCP, router", [tcp, tcp_through]),
        setup("UDP, router, warm", [udp, udp_through]),
    ];
    let cases = cases::generate(seed());
    assert_same_answers(
        &setups,
        cases.get(..ROUTED_QUERY_COUNT).context("more questions")?,
    )
}

/// Compares a resolver's answers with those of this server forwarding to it, in all setups.
fn compare(resolver: ReferenceResolver, addr: SocketAddr) -> anyhow::Result<()> {
    let cases = cases::generate(seed());
    let start =
        |cache: &str| TestServer::start(&format!(".:@dns {{\n forward . {addr}\n {cache}\n}}\n"));
    // Each transport gets its own server, so that its first round has a cold cache. Raise the TTL
    // cap for negative answers, which is half an hour by default.
    let cache = "cache {\n  denial 9984 3600\n }";
    let servers = [start(cache)?, start(cache)?, start("")?];
    let direct = [DnsClient::udp(addr), DnsClient::tcp(addr)];
    let since = clock();
    let setup = |name: &'static str, mode, clients| ComparisonSetup {
        name,
        resolver,
        mode,
        clients,
        tcp_fallback: name.starts_with("UDP").then_some(direct[1]),
        since,
    };
    let setups = [
        setup(
            "UDP, cold",
            DeploymentMode::Cached,
            [direct[0], servers[0].udp()],
        ),
        setup(
            "TCP, cold",
            DeploymentMode::Cached,
            [direct[1], servers[1].tcp()],
        ),
        setup(
            "UDP, warm",
            DeploymentMode::Cached,
            [direct[0], servers[0].udp()],
        ),
        setup(
            "TCP, warm",
            DeploymentMode::Cached,
            [direct[1], servers[1].tcp()],
        ),
        setup(
            "UDP, no cache",
            DeploymentMode::Uncached,
            [direct[0], servers[2].udp()],
        ),
        setup(
            "TCP, no cache",
            DeploymentMode::Uncached,
            [direct[1], servers[2].tcp()],
        ),
    ];
    assert_same_answers(&setups, &cases)
}

fn seed() -> u64 {
    let configured = std::env::var("COMPARISON_SEED");
    configured.map_or(DEFAULT_SEED, |seed| {
        seed.parse().expect("a seed is a number")
    })
}

/// Runs the queries in each setup, and fails with a list of all answers that differ.
fn assert_same_answers(setups: &[ComparisonSetup], cases: &[QueryCase]) -> anyhow::Result<()> {
    let mut differences = Vec::new();
    let mut answers = 0;
    let mut ids = (1..=u16::MAX).cycle();
    for setup in setups {
        // Most differences come from caching, so the uncached setups run only a third of the
        // queries.
        let step = if setup.mode == DeploymentMode::Uncached {
            3
        } else {
            1
        };
        for (case, id) in cases.iter().step_by(step).zip(&mut ids) {
            answers += 1;
            let found = setup
                .exchange(case, id)
                .with_context(|| format!("{case} ({})", setup.name))?;
            differences.extend(found);
        }
        // Skip an ID, so that the order of the two servers alternates between rounds.
        ids.next();
    }
    let report: Vec<String> = differences.iter().map(ToString::to_string).collect();
    assert!(
        report.is_empty(),
        "{} of {answers} answers differ:\n{}",
        report.len(),
        report.join("\n")
    );
    Ok(())
}

impl ComparisonSetup {
    /// Sends a query to both servers and returns the mismatch, if any. This server goes first for
    /// even IDs, because the first one may have to fetch the answer.
    fn exchange(&self, case: &QueryCase, id: u16) -> anyhow::Result<Option<AnswerMismatch>> {
        let (query, end) = case.encode(id);
        let start = clock();
        let ask = |client: &DnsClient| -> anyhow::Result<ParsedResponse> {
            let octets = client.exchange(&query)?.context("no response")?;
            anyhow::ensure!(octets.get(..2) == query.get(..2), "another id");
            ParsedResponse::parse(&octets)
        };
        let [direct, server] = &self.clients;
        let (theirs, ours) = if id.is_multiple_of(2) {
            let ours = ask(server).context("this server")?;
            (ask(direct).context("resolver")?, ours)
        } else {
            (
                ask(direct).context("resolver")?,
                ask(server).context("this server")?,
            )
        };
        let compare = |theirs: ParsedResponse, ours: ParsedResponse| -> anyhow::Result<_> {
            let expected = match &self.tcp_fallback {
                // This server may fit an answer that the resolver truncates.
                Some(whole) if theirs.is_truncated() && !ours.is_truncated() => {
                    self.expected(case, &ask(whole).context("resolver")?, &ours)
                }
                _ => self.expected(case, &theirs, &ours),
            };
            let mut what = differences(&expected, &ours);
            if !what.is_empty() && self.needs_complete_answer(&theirs, &ours) {
                let whole = self.tcp_fallback.as_ref().context("a limit over TCP")?;
                what = truncation_differences(&ask(whole).context("resolver")?, &expected, &ours);
            }
            if query.get(12..end) != Some(&ours.question) {
                what.push("question");
            }
            let elapsed = start.elapsed().as_secs() + TTL_TOLERANCE_SECS;
            if what.is_empty() && !self.ttls_agree(case, &expected, &ours, elapsed) {
                what.push("TTL");
            }
            Ok((!what.is_empty()).then(|| AnswerMismatch {
                what,
                setup: self.name.to_owned(),
                case: case.clone(),
                theirs,
                ours,
            }))
        };
        let Some(found) = compare(theirs, ours)? else {
            return Ok(None);
        };
        // A resolver's first answer may fail or differ from its later ones, so query it again.
        let theirs = ask(direct).context("resolver")?;
        // The same applies to this server for queries with CD, whose answers are not cached (RFC
        // 6840 §5.9).
        let ours = if case.checking_disabled {
            ask(server).context("this server")?
        } else {
            found.ours
        };
        compare(theirs, ours)
    }

    /// Returns whether this server's truncated answer must be compared with the resolver's complete
    /// one, since truncated data is not to be used (RFC 2181 §9). BIND truncates to nothing for
    /// EDNS clients, and to an arbitrary part of an RRset for others. Unbound sends more than 1232
    /// bytes to clients that accept it.
    fn needs_complete_answer(&self, theirs: &ParsedResponse, ours: &ParsedResponse) -> bool {
        let is_cut_too = self.resolver == ReferenceResolver::Bind && theirs.is_truncated();
        ours.is_truncated() && (is_cut_too || theirs.length > MAX_UDP_SIZE)
    }

    /// Returns the answer that this server must give if the resolver answers `theirs`. `ours` is
    /// used to fill in the permitted differences, which `pipeline::relay` in the crate `server`
    /// describes.
    fn expected(
        &self,
        case: &QueryCase,
        theirs: &ParsedResponse,
        ours: &ParsedResponse,
    ) -> ParsedResponse {
        let mut expected = theirs.clone();
        let [_, authority, additional] = &mut expected.sections;
        // BIND includes no proof for a wildcard's own records until it has synthesized others from
        // them.
        if self.resolver == ReferenceResolver::Bind
            && self.mode == DeploymentMode::Cached
            && case.name.starts_with('*')
            && ours.sections[1].is_empty()
        {
            authority.clear();
        }
        // BIND omits additional records for EDNS clients that advertise 512 bytes, even if they
        // fit. This server advertises 1232.
        if self.resolver == ReferenceResolver::Bind
            && self.tcp_fallback.is_some()
            && case.edns.is_some_and(|payload| payload <= 512)
            && additional.is_empty()
        {
            additional.clone_from(&ours.sections[2]);
        }
        if theirs.flags & RCODE_MASK == SERVFAIL
            && let Some((theirs, ours)) = expected.opt.as_mut().zip(ours.opt.as_ref())
        {
            match (theirs.errors.as_slice(), ours.errors.as_slice()) {
                // RFC 8914 §4.14: a cached failure is marked as such, unless the resolver gave a
                // more specific error.
                ([], [CACHED_ERROR]) if self.mode != DeploymentMode::Uncached => {}
                // Unbound alternates between these two codes for the same validation failure.
                ([BOGUS, ..], [DNSKEY_MISSING]) | ([DNSKEY_MISSING, ..], [BOGUS]) => {}
                _ => return expected,
            }
            theirs.errors.clone_from(&ours.errors);
        }
        expected
    }

    /// Returns whether the TTLs match those of the resolver, given that they were read up to
    /// `elapsed` seconds apart.
    fn ttls_agree(
        &self,
        case: &QueryCase,
        theirs: &ParsedResponse,
        ours: &ParsedResponse,
        elapsed: u64,
    ) -> bool {
        // Unbound gives a CNAME synthesized from a DNAME its TTL the first time, and 0 afterwards
        // (RFC 6672 §3.1).
        if ours.is_truncated()
            || [theirs, ours]
                .iter()
                .any(|reading| reading.has_synthesized_cname())
        {
            return true;
        }
        let expected = theirs.ttls();
        let ours = ours.ttls();
        let mut below = elapsed;
        let mut above = elapsed;
        if self.mode == DeploymentMode::Cached {
            // The resolver may have refetched a record in the meantime.
            below = self.since.elapsed().as_secs() + TTL_TOLERANCE_SECS;
            // RFC 8020: an NXDOMAIN also covers the names below it.
            if theirs.flags & RCODE_MASK == NXDOMAIN {
                above = below;
            }
            // BIND lowers the TTL of a wildcard's own records to that of the
            // proof, once it has one.
            if case.name.starts_with('*') {
                above = u64::from(u32::MAX);
            }
        }
        if self.mode == DeploymentMode::Routed {
            below = u64::from(u32::MAX);
            above = self.since.elapsed().as_secs() + TTL_TOLERANCE_SECS;
        }

        expected.len() == ours.len()
            && expected
                .iter()
                .zip(&ours)
                .all(|(expected, ours)| *ours <= expected + above && ours + below >= *expected)
    }
}

/// Returns the parts in which two responses differ, ignoring TTLs.
fn differences(expected: &ParsedResponse, ours: &ParsedResponse) -> Vec<&'static str> {
    let mut what = Vec::new();
    if expected.flags != ours.flags {
        what.push("flags");
    }
    if expected.opt != ours.opt {
        what.push("OPT");
    }
    let sections = expected.sections.iter().zip(&ours.sections);
    for (name, (theirs, ours)) in SECTIONS.into_iter().zip(sections) {
        if contents(theirs) != contents(ours) {
            what.push(name);
        }
    }
    what
}

/// Returns the parts in which a truncated answer is inconsistent with the complete one: different
/// flags or OPT, or sections that are not made of whole RRsets.
fn truncation_differences(
    whole: &ParsedResponse,
    theirs: &ParsedResponse,
    ours: &ParsedResponse,
) -> Vec<&'static str> {
    let mut what = Vec::new();
    // AD must match the complete answer, unless the resolver cleared it, as BIND does when it
    // truncates everything.
    let left = ours.flags & whole.flags & AUTHENTIC_DATA;
    let flags = theirs.flags & !AUTHENTIC_DATA | left | TRUNCATED;
    if flags != ours.flags {
        what.push("flags");
    }
    if theirs.opt != ours.opt {
        what.push("OPT");
    }
    let sections = whole.sections.iter().zip(&ours.sections);
    for (name, (whole, ours)) in SECTIONS.into_iter().zip(sections) {
        // BIND repeats an NSEC3 record that proves two things, which depends on the zone's random
        // salt, and only the first copy may fit.
        let [whole, ours]: [BTreeSet<_>; 2] =
            [whole, ours].map(|records| records.iter().map(ParsedRecord::content).collect());
        let there: BTreeSet<_> = ours.iter().map(rrset_key).collect();
        let sets = whole.iter().filter(|it| there.contains(&rrset_key(it)));
        if !sets.eq(&ours) {
            what.push(name);
        }
    }
    what
}

/// Returns the key that identifies a record's RRset. For an RRSIG it includes the covered type.
fn rrset_key<'a>((rtype, class, owner, data): &RecordContent<'a>) -> RecordContent<'a> {
    let covered = if *rtype == RRSIG { data.get(..2) } else { None };
    (*rtype, *class, owner, covered.unwrap_or_default())
}

/// Returns the records without TTLs, numbering duplicates so that they stay distinct in the set.
fn contents(lines: &[ParsedRecord]) -> BTreeSet<(usize, RecordContent<'_>)> {
    let mut contents: Vec<_> = lines.iter().map(|line| (0, line.content())).collect();
    for index in 1..contents.len() {
        let (before, after) = contents.split_at_mut(index);
        if let (Some(last), Some(next)) = (before.last(), after.first_mut())
            && last.1 == next.1
        {
            next.0 = last.0 + 1;
        }
    }
    contents.into_iter().collect()
}

impl fmt::Display for AnswerMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: {} ({})",
            self.what.join(", "),
            self.case,
            self.setup
        )?;
        writeln!(f, "  resolver: {}", self.theirs)?;
        write!(f, "  portolan: {}", self.ours)
    }
}

#[test]
fn the_generated_queries_cover_every_kind() {
    let cases = cases::generate(seed());
    assert!(cases.len() >= 1000);
    let types: BTreeSet<u16> = cases.iter().map(|case| case.qtype).collect();
    assert!(types.len() >= 26, "{types:?}");
    for kind in [
        |case: &QueryCase| case.dnssec_ok,
        |case: &QueryCase| case.checking_disabled,
        |case: &QueryCase| case.authentic_data,
        |case: &QueryCase| case.edns.is_none(),
        |case: &QueryCase| case.name.contains(char::is_uppercase),
        |case: &QueryCase| case.name.to_lowercase().contains("wild"),
        |case: &QueryCase| case.name.to_lowercase().contains("gone"),
    ] {
        let count = cases.iter().filter(|case| kind(case)).count();
        assert!(count >= 30, "{count}");
    }
}
