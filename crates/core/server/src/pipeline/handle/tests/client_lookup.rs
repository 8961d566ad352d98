//! Tests of queries that wait for the lookup of their client.

use std::net::IpAddr;

use portolan_testkit::upstream::FakeUpstream;
use tokio::sync::watch;
use tokio::time::Instant;

use super::forwarding::{resolver, respond};
use super::*;
use crate::{
    BlockReason, BlockResponseKind, BlockedResponse, ClientLookup, DnsRequest, ForwardPolicy,
    QueryVerdict, ResponseVerdict,
};

/// A policy that always wants to wait for `lookup`, and otherwise blocks every name.
#[derive(Debug)]
struct WaitingPolicy {
    lookup: Option<Arc<dyn ClientLookup>>,
}

/// A lookup that has room for one query.
#[derive(Debug)]
struct SingleLookup(Mutex<Option<watch::Receiver<()>>>);

impl ForwardPolicy for WaitingPolicy {
    fn check_query(&self, _: &DnsRequest<'_>) -> QueryVerdict {
        let blocked = QueryVerdict::Block(BlockedResponse {
            kind: BlockResponseKind::NxDomain,
            ttl: 1,
            reason: BlockReason {
                list: "test".into(),
                target: None,
            },
        });
        self.lookup.clone().map_or(blocked, QueryVerdict::Wait)
    }

    fn check_response(&self, _: &DnsRequest<'_>, _: &Message) -> ResponseVerdict {
        ResponseVerdict::Pass
    }

    fn without_metrics(&self) -> Arc<dyn ForwardPolicy> {
        Arc::new(Self { lookup: None })
    }
}

impl ClientLookup for SingleLookup {
    fn start(&self, _: IpAddr) -> Option<watch::Receiver<()>> {
        self.0.lock().take()
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_waits_once_for_at_most_3_s_and_fails_if_there_is_no_room() {
    let upstream = FakeUpstream::answering().await.unwrap();
    let shared = shared(table(&[]));
    let message = query("x.example.net", Rtype::A);
    for (has_ended, expected) in [(true, 0..=0), (false, 3_000..=3_010)] {
        let (sender, end) = watch::channel(());
        let _running = (!has_ended).then_some(sender);
        let routing = routing(ServerBlockComponents {
            resolver: Some(resolver(&upstream, &["127.0.0.0/8"], true).await),
            forward_policy: Some(Arc::new(WaitingPolicy {
                lookup: Some(Arc::new(SingleLookup(Mutex::new(Some(end))))),
            })),
            ..block(Vec::new())
        });
        let start = Instant::now();
        let (response, waited) = respond(&shared, &routing, &message).await;
        assert_eq!((response.rcode(), waited), (Rcode::NXDOMAIN, true));
        let elapsed = start.elapsed();
        assert!(expected.contains(&elapsed.as_millis()), "{elapsed:?}");

        let (response, waited) = respond(&shared, &routing, &message).await;
        assert_eq!((response.rcode(), waited), (Rcode::SERVFAIL, false));
    }
    assert_eq!(upstream.count_without_probes(), 0);
}
