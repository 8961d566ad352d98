//! Crosses the four policies with the ways in which an upstream fails or is merely slow.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::join_all;
use portolan_forward::UpstreamSelectionPolicy::{Fastest, Random, RoundRobin, Sequential};
use portolan_forward::{ForwardAnswer, ForwardConfig, ForwardStanza, Resolver};
use portolan_proto::Rcode;
use portolan_testkit::upstream::{FakeUpstream, ReceivedQuery, ReplyBuilder, UpstreamAction};
use tokio::time::Instant;

use self::Fault::{Filter, LostUplink, Office, Rejects, Silent, Slow, SomeNames, Stopped, Verdict};
use crate::support::{ResolverFixture, address, after, config, question, scripted, sleep_ms};

/// The behavior of the first of two upstreams.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// It takes 1.8 s for everything, even for probes.
    Slow,
    Stopped,
    Silent,
    /// It answers only the root and its local name, and otherwise gives this code or nothing. With a
    /// code, its local name takes longer than the backup does.
    LostUplink(Option<Rcode>),
    /// It gives this code or nothing for the clients' names, but resolves others.
    SomeNames(Option<Rcode>),
    Rejects(Rcode),
    /// It answers its local name, and refuses all others.
    Office,
    /// It gives SERVFAIL and the extended error Blocked for the clients' names.
    Filter,
    Verdict,
}

const NOERROR: Rcode = Rcode::NOERROR;
const SERVFAIL: Rcode = Rcode::SERVFAIL;
const REFUSED: Rcode = Rcode::REFUSED;

/// For each fault, with `sequential`: the client's response code, whether the backup sees the name, and
/// the longest wait in ms before and after the tests. Last, with any policy: whether `status` reports it.
const TABLE: [(Fault, Rcode, bool, [u128; 2], bool); 13] = [
    (Slow, NOERROR, false, [1_850, 1_850], false),
    (Stopped, NOERROR, true, [45, 45], true),
    (Silent, NOERROR, true, [2_050, 45], true),
    (LostUplink(None), NOERROR, true, [2_050, 45], true),
    (LostUplink(Some(SERVFAIL)), NOERROR, true, [45, 45], true),
    (SomeNames(None), NOERROR, true, [2_050, 2_050], false),
    (SomeNames(Some(SERVFAIL)), NOERROR, true, [45, 45], false),
    (SomeNames(Some(REFUSED)), REFUSED, false, [45, 45], false),
    (Rejects(SERVFAIL), NOERROR, true, [45, 45], true),
    (Rejects(REFUSED), NOERROR, true, [45, 45], true),
    (Office, NOERROR, true, [45, 45], true),
    (Filter, SERVFAIL, false, [45, 45], false),
    (Verdict, SERVFAIL, false, [45, 45], false),
];

#[tokio::test(start_paused = true)]
async fn each_policy_treats_each_fault_as_the_manual_says() {
    let setup = &ResolverFixture::with_stanzas(None, &[]).await;
    let check = async |row: usize, policy| {
        let (fault, rcode, is_passed_on, waits, is_outage) = TABLE[row];
        let site = Site::start(setup, fault, |config| config.policy = policy).await;
        for (round, (count, longest)) in [40, 6].into_iter().zip(waits).enumerate() {
            sleep_ms(4_500 * round as u64).await;
            for (name, response, wait) in site.ask_many(round, count).await {
                let expected = match fault {
                    _ if policy == Sequential => (rcode, is_passed_on, longest),
                    Verdict if has_seen(&site.first, &name) => (SERVFAIL, false, longest),
                    Slow => (NOERROR, true, 1_050),
                    _ => (NOERROR, true, longest.min(300)),
                };
                let found = (
                    response,
                    has_seen(&site.backup, &name),
                    wait.max(expected.2),
                );
                assert_eq!(found, expected, "{fault:?}, {policy:?}, {name}");
            }
        }
        let status = &site.resolver.stanzas()[0].states()[0];
        // The other policies give a probe only a second, so the last late answer or probe decides.
        let may_differ = matches!(fault, Slow) && policy != Sequential;
        assert!(
            status.fails() == is_outage || may_differ,
            "{fault:?}, {policy:?}"
        );
        assert_eq!(site.resolver.resolves_all_names(), Some(true));
        if policy == Sequential && matches!(fault, LostUplink(_) | Office) {
            let local = site.ask("local.example").await;
            assert_eq!(local.upstream.as_deref(), Some(&*status.address));
        }
    };
    let cells = |row| [Sequential, Random, RoundRobin, Fastest].map(|policy| check(row, policy));
    join_all((0..TABLE.len()).flat_map(cells)).await;
}

#[tokio::test(start_paused = true)]
async fn failover_replaces_the_errors_that_reach_a_backup() {
    let setup = &ResolverFixture::with_stanzas(None, &[]).await;
    // The fault, the listed code or else `none`, and the client's response code.
    for (fault, listed, expected) in [
        (SomeNames(Some(SERVFAIL)), None, SERVFAIL),
        (Rejects(REFUSED), None, REFUSED),
        (SomeNames(Some(SERVFAIL)), Some(Rcode::NXDOMAIN), SERVFAIL),
        (SomeNames(Some(SERVFAIL)), Some(SERVFAIL), NOERROR),
        (SomeNames(Some(REFUSED)), Some(REFUSED), NOERROR),
    ] {
        let change = |config: &mut ForwardConfig| {
            config.failover = listed.into_iter().collect();
            config.failover_none = listed.is_none();
        };
        let site = Site::start(setup, fault, change).await;
        for (name, response, _) in site.ask_many(0, 7).await {
            let found = (response, has_seen(&site.backup, &name));
            assert_eq!(
                found,
                (expected, expected == NOERROR),
                "{fault:?} {listed:?}"
            );
        }
    }
}

/// A resolver whose first upstream has worked, and then got a fault.
struct Site<'a> {
    setup: &'a ResolverFixture,
    resolver: Resolver,
    first: FakeUpstream,
    backup: FakeUpstream,
}

impl<'a> Site<'a> {
    async fn start(
        setup: &'a ResolverFixture,
        fault: Fault,
        change: impl FnOnce(&mut ForwardConfig),
    ) -> Self {
        let has_fault = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_fault);
        let first = scripted(move |query| {
            if flag.load(Ordering::Relaxed) {
                respond(fault, query)
            } else {
                address(query)
            }
        })
        .await;
        let backup = scripted(|query| after(15, address(query))).await;
        let stanza = ForwardStanza::build(config(&[&first, &backup], change), &setup.context).await;
        let resolver = Resolver::new(None, vec![stanza.unwrap()], &setup.context);
        let mut site = Self {
            setup,
            resolver,
            first,
            backup,
        };
        while site.first.count() == 0 {
            site.ask("local.example").await;
        }
        has_fault.store(true, Ordering::Relaxed);
        if matches!(fault, Stopped) {
            let unused = FakeUpstream::black_hole().await.unwrap();
            std::mem::replace(&mut site.first, unused).stop().await;
        }
        site
    }

    async fn ask(&self, name: &str) -> ForwardAnswer {
        self.setup
            .query_at(&self.resolver, &question(name))
            .await
            .unwrap()
    }

    /// Asks for ten domains a second, and returns each name with its response code and wait in ms.
    async fn ask_many(&self, round: usize, count: u64) -> Vec<(String, Rcode, u128)> {
        let ask = async |number| {
            sleep_ms(100 * number).await;
            let name = format!("www.site{round}-{number}.example.");
            let started = Instant::now();
            let rcode = self.ask(&name).await.message.rcode();
            (name, rcode, started.elapsed().as_millis())
        };
        join_all((0..count).map(ask)).await
    }
}

fn respond(fault: Fault, query: &ReceivedQuery) -> UpstreamAction {
    let name = query.qname.to_string();
    let is_clients = name.starts_with("www.");
    let is_local = name == "local.example.";
    let error = |rcode| ReplyBuilder::to(query).rcode(rcode);
    let fail =
        |rcode: Option<Rcode>| rcode.map_or(UpstreamAction::Drop, |rcode| error(rcode).send());
    match fault {
        Slow => after(1_800, address(query)),
        Stopped | Silent => UpstreamAction::Drop,
        LostUplink(rcode) if name != "." && !is_local => fail(rcode),
        LostUplink(Some(_)) | Office if is_local => after(100, address(query)),
        SomeNames(rcode) if is_clients => fail(rcode),
        Rejects(rcode) => error(rcode).send(),
        Office => error(REFUSED).send(),
        Filter if is_clients => error(SERVFAIL).ede(15).send(),
        Verdict if is_clients => error(SERVFAIL).ede(6).send(),
        _ => address(query),
    }
}

fn has_seen(upstream: &FakeUpstream, name: &str) -> bool {
    upstream
        .queries()
        .iter()
        .any(|query| query.qname.to_string() == name)
}
